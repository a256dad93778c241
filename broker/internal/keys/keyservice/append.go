package keyservice

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// AppendKey implements keys.Operations.
func (s *Service) AppendKey(ctx context.Context, req keys.AppendRequest) (out keys.Appended, err error) {
	if err := checkAppend(req); err != nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.route.AppendTimeout)
	defer cancel()
	t, at, err := s.locate(ctx, req.Ref)
	if err != nil {
		return out, err
	}
	batch, err := encode(req, s.route.Metadata.Latest().TopicConfig(t, s.route.ID).MaxMessageBytes)
	if err != nil {
		return out, s.route.Error(err, &at.tp)
	}
	own := req.Producer.ID == 0
	if own {
		if req.Producer, err = s.producers.take(ctx, at.id, s.log); err != nil {
			return out, err
		}
		defer func() { s.producers.release(at.id, req.Producer, err) }()
	}
	record.SetProducer(batch, req.Producer.ID, req.Producer.Epoch, 0)
	return s.store(ctx, appendCall{at, *req.Last, batch, req.ID}, own)
}

func checkAppend(req keys.AppendRequest) error {
	switch {
	case req.Last == nil || *req.Last < keys.NoOffset:
		return invalid("the expected last offset is required: an offset, or -1 for a key without records")
	case len(req.Records) == 0 || len(req.Records) > keys.RecordsMax:
		return invalid("the append has %d records: it must have from 1 to %d", len(req.Records), keys.RecordsMax)
	case len(req.ID) > keys.IDBytesMax:
		return invalid("the append ID has %d bytes: the limit is %d", len(req.ID), keys.IDBytesMax)
	case req.Producer.ID < 0 || req.Producer.Epoch < 0:
		return invalid("the producer ID and epoch must not be negative")
	case api.IsRetainedTopic(req.Topic):
		return api.Errorf(api.CodeInvalidTopic, "topic %q was deleted and takes no more records", req.Topic)
	}
	return idempotent.RefuseOwn(req.Producer.ID)
}

func encode(req keys.AppendRequest, maxBytes int) ([]byte, error) {
	b := record.NewBuilder(record.BuilderOptions{Compression: req.Compression, MaxBytes: maxBytes})
	for i, r := range req.Records {
		if r.Key != nil && !bytes.Equal(r.Key, req.Key) {
			return nil, &record.RejectedError{Records: []record.Rejection{
				{Index: int32(i), Reason: "its key differs from the key of the conditional append"}}}
		}
		r.Key = req.Key
		if req.ID != "" && i == len(req.Records)-1 {
			r.Headers = append(slices.Clip(r.Headers), record.HeaderField{Key: keys.IDHeader, Value: []byte(req.ID)})
		}
		if err := b.Append(r); errors.Is(err, record.ErrTooLarge) {
			return nil, api.Errorf(api.CodeMessageTooLarge,
				"a conditional append is one batch, and this one exceeds the topic's max.message.bytes of %d", maxBytes)
		} else if err != nil {
			return nil, fmt.Errorf("record %d: %w", i, err)
		}
	}
	return b.Build()
}

// store sends an idempotent batch until it has an answer. own says that the producer is the broker's, so that nobody
// else has sent the batch.
//
// A leader recognizes a stored batch before it checks the condition, so a conflict proves that no attempt is stored so
// far. If the key has moved beyond the expected offset, no delayed attempt can be stored either.
func (s *Service) store(ctx context.Context, c appendCall, own bool) (keys.Appended, error) {
	var reply appendReply
	var inDoubt idempotent.Doubt
	err := s.retry(ctx, c.location, func() (err error) {
		if own {
			inDoubt.Hint().Set(c.batch)
		}
		reply, err = askLeader(ctx, s.route, c.location, methodAppend, s.appendHere, c)
		inDoubt.Note(err)
		return err
	})
	if err == nil && reply.conflict {
		if reply.last >= c.last {
			inDoubt = false
		}
		err = &api.Error{Code: api.CodeKeyConflict, TP: &c.tp, LastOffset: reply.last,
			Message: fmt.Sprintf("the key's last offset is %s, expected %s", offsetText(reply.last), offsetText(c.last))}
	}
	switch {
	case err == nil:
		return keys.Appended{Partition: c.tp.Partition, Last: reply.last, Duplicate: reply.duplicate}, nil
	case bool(inDoubt):
		err = &api.Error{Code: api.CodeRequestTimedOut, TP: &c.tp,
			Message: "the records may or may not be stored: " + err.Error()}
	}
	return keys.Appended{}, err
}

func offsetText(o record.Offset) string {
	if o == keys.NoOffset {
		return "none"
	}
	return fmt.Sprint(int64(o))
}

func (s *Service) appendHere(ctx context.Context, c appendCall) (appendReply, error) {
	ctx, cancel := s.route.Deadline(ctx)
	defer cancel()
	r, err := s.replica(ctx, c.location)
	if err != nil {
		return appendReply{}, err
	}
	req := partition.AppendRequest{Batch: bytes.Clone(c.batch), // the log keeps and changes it
		IfKey: &partition.KeyCondition{Key: c.key, Last: c.last}, Check: s.validate(c.tp.Topic)}
	if h, err := record.ParseHeader(c.batch); err == nil && idempotent.HintOf(h) == idempotent.FirstAttempt {
		req.Sequencing = partition.SequenceFirstAttempt
	}
	res, err := r.Append(ctx, req)
	if err == nil {
		return appendReply{last: c.endFrom(res.BaseOffset), duplicate: res.Duplicate}, nil
	}
	conflict, ok := errors.AsType[*partition.KeyConflictError](err)
	err = s.coded(err, c.tp)
	// Any refusal may have a cause that is newer than the stored append, such as a transaction or a setting.
	refused := route.NotStored(err) && !anywhere.Transient(err) && api.CodeOf(err) != api.CodeThrottled
	if c.appendID != "" && (ok && conflict.Actual > c.last || !ok && refused) {
		if last, err := findAppend(ctx, r, c); err != nil || last != keys.NoOffset {
			return appendReply{last: last, duplicate: true}, s.coded(err, c.tp)
		}
	}
	if !ok {
		return appendReply{}, err
	}
	return appendReply{last: conflict.Actual, conflict: true}, nil
}

// endFrom returns the last offset of the batch if it begins at base.
func (c appendCall) endFrom(base record.Offset) record.Offset {
	return base + record.Offset(record.CountOf(c.batch)) - 1
}
