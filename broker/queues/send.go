package queues

import (
	"cmp"
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/record"
)

// SendMessages implements api.Queues.
func (q *Queues) SendMessages(ctx context.Context, name string, messages []api.Message) ([]api.SentMessage, error) {
	return q.SendWithOptions(ctx, name, messages, ops.SendOptionsOf(ctx))
}

// SendWithOptions is SendMessages with its options as an argument. All messages of a call that have neither a key nor
// an ID go to the same partition, any one.
func (q *Queues) SendWithOptions(
	ctx context.Context, name string, messages []api.Message, o ops.SendOptions,
) ([]api.SentMessage, error) {
	t, err := q.findTopic(ctx, name)
	if err != nil {
		// The error does not name the topic, which the caller may not be allowed to know of.
		if _, ok := q.route.Metadata.Latest().SubscriptionQueue(name); ok {
			return nil, api.Errorf(api.CodeInvalidRequest, "queue %q is a subscription, and takes no messages of its own: "+
				"send to its topic, all of whose readers get them", name)
		}
		return nil, err
	}
	if !q.route.Synced() {
		compared := q.cfg.Sync(ctx) // a message would keep the time of a wrong clock
		if !compared {
			return nil, api.Errorf(api.CodeLeaderNotAvailable,
				"broker %d has just started and cannot confirm its clock yet: try again shortly", q.route.ID)
		}
	}
	ctx, cancel := q.route.Deadline(ctx)
	defer cancel()
	invalid := q.validate(ctx, t, messages)
	if err := cmp.Or(invalid...); err != nil && o.AllValid {
		return nil, err
	}
	out := make([]api.SentMessage, len(messages))
	keyless := int32(q.spread.among(len(t.Partitions)))
	by := map[int32][]int{}
	for i := range messages {
		p := partitionFor(t, &record.Record{Key: messages[i].Key, Headers: messages[i].Headers}, keyless)
		if invalid != nil && invalid[i] != nil {
			out[i] = api.SentMessage{Partition: p, Err: invalid[i]}
			continue
		}
		by[p] = append(by[p], i)
	}
	var wg panics.WaitGroup
	for p, list := range by {
		wg.Go(func() {
			records := make([]record.Record, len(list))
			for i, at := range list {
				m := &messages[at]
				records[i] = record.Record{Timestamp: q.cfg.Now().UnixMilli(), Key: m.Key, Value: m.Value, Headers: m.Headers}
			}
			for i, sent := range q.appendRecords(ctx, t, p, records) {
				if sent.Err != nil && len(messages) == 1 && api.CodeOf(sent.Err) == api.CodeMessageTooLarge && o.CompressToFit {
					sent = q.appendCompressed(ctx, api.TopicPartition{Topic: t.Name, Partition: p}, records[i])
				}
				out[list[i]] = sent
			}
		})
	}
	wg.Wait()
	return out, nil
}

// validate returns nil, or an error or nil for each message. It runs before messages are joined into batches, so a bad
// message fails only the later ones with its key. Dead letters are never validated.
func (q *Queues) validate(ctx context.Context, t *metadata.Topic, messages []api.Message) []error {
	if q.cfg.Validate == nil {
		return nil
	}
	errs, failed := q.cfg.Validate(ctx, t, messages), map[string]error{}
	for i, err := range errs {
		if key := string(messages[i].Key); err == nil {
			errs[i] = failed[key]
		} else if key != "" {
			failed[key] = earlierFailed(err)
		}
	}
	return errs
}

func earlierFailed(err error) error {
	return api.Errorf(api.CodeOf(err), "an earlier message with the same key has failed: %w", err)
}

// partitionFor chooses by a message's key, or else by its ID: a duplicate is found only within a partition.
func partitionFor(t *metadata.Topic, r *record.Record, otherwise int32) int32 {
	if r.Key != nil {
		return t.PartitionForKey(r.Key)
	}
	if id, ok := r.Header(record.DedupHeader); ok {
		return record.PartitionForKey(id, int32(len(t.Partitions)))
	}
	return otherwise
}

// appendRecords appends records in as few batches as the topic takes, wherever their partition is led.
// A record that fails takes the later ones with its key along: they are not appended.
func (q *Queues) appendRecords(
	ctx context.Context, t *metadata.Topic, p int32, records []record.Record,
) []api.SentMessage {
	tp := api.TopicPartition{Topic: t.Name, Partition: p}
	out := make([]api.SentMessage, 0, len(records))
	builder := record.NewBuilder(record.BuilderOptions{MaxBytes: q.route.Metadata.Latest().TopicConfig(t,
		q.route.ID).MaxMessageBytes})
	failed := map[string]error{} // by key
	for len(out) < len(records) {
		err := error(nil)
		for _, r := range records[len(out):] {
			if err = failed[string(r.Key)]; err == nil {
				err = builder.Append(r)
			}
			if err != nil {
				break // the next batch has the rest
			}
		}
		n, base := max(builder.Len(), 1), record.Offset(0)
		if builder.Len() > 0 {
			var batch []byte
			var res api.AppendResult
			if batch, err = builder.Take(); err == nil {
				res, err = q.cfg.Append(ctx, api.AppendRequest{TopicPartition: tp, Batch: batch, SkipValidation: true})
			}
			base = res.BaseOffset
		}
		err = q.route.Error(err, &tp)
		for i, r := range records[len(out):][:n] {
			if err != nil && len(r.Key) > 0 && failed[string(r.Key)] == nil {
				failed[string(r.Key)] = earlierFailed(err)
			}
			out = append(out, api.SentMessage{Partition: p, Offset: base + record.Offset(i), Err: err})
		}
	}
	return out
}

// appendCompressed appends a record as a compressed batch of its own.
func (q *Queues) appendCompressed(ctx context.Context, to api.TopicPartition, r record.Record) api.SentMessage {
	builder := record.NewBuilder(record.BuilderOptions{MaxBytes: queue.FramedSize(&r), Compression: record.Gzip})
	var batch []byte
	var res api.AppendResult
	err := builder.Append(r)
	if err == nil {
		batch, err = builder.Take()
	}
	if err == nil {
		res, err = q.cfg.Append(ctx, api.AppendRequest{TopicPartition: to, Batch: batch, SkipValidation: true})
	}
	return api.SentMessage{Partition: to.Partition, Offset: res.BaseOffset, Err: q.route.Error(err, &to)}
}
