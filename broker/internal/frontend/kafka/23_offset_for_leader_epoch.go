package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/proto/record"
)

// OffsetForLeaderEpoch, versions 0 to 4. v1: the epoch found; v2: fencing (KIP-320); v3: replica ID; v4: flexible.
//
// There is no table of epochs. Each stored batch carries its epoch, and epochs only grow along the log, so the end of
// an epoch is searched for. Consumers see only committed records, which are never truncated: so the end that they are
// told is never before a record that they have read.
//
// Epoch 0 comes from an offset that was committed with the field unset (see checkEpoch). It ends where the log does.
// Any earlier end would look like a truncation, and the consumer would read everything again.

func (s *service) offsetForLeaderEpoch(ctx context.Context, r *request, req *kmsg.OffsetForLeaderEpochRequest) reply {
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	r.conn.validations.begin()
	g := newCrew()
	resp.Topics = make([]kmsg.OffsetForLeaderEpochResponseTopic, len(req.Topics))
	for i := range req.Topics {
		in, out := &req.Topics[i], &resp.Topics[i]
		out.Topic, out.Partitions = in.Topic, make([]kmsg.OffsetForLeaderEpochResponseTopicPartition, len(in.Partitions))
		for j := range in.Partitions {
			r.conn.validations.last = &api.TopicPartition{Topic: in.Topic, Partition: in.Partitions[j].Partition}
			g.do(func() {
				out.Partitions[j] = s.epochEnd(ctx, in.Topic, &in.Partitions[j])
			})
		}
	}
	g.wait()
	return resp
}

func (s *service) epochEnd(
	ctx context.Context, topic string, in *kmsg.OffsetForLeaderEpochRequestTopicPartition,
) kmsg.OffsetForLeaderEpochResponseTopicPartition {
	out := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
	out.Partition, out.LeaderEpoch, out.EndOffset = in.Partition, -1, -1
	tp := api.TopicPartition{Topic: topic, Partition: in.Partition}
	first, err := s.findOffset(ctx, tp, api.Position{Kind: api.PositionEarliest})
	var last api.ListedOffset
	if err == nil {
		last, err = s.findOffset(ctx, tp, api.Position{Kind: api.PositionLatest})
	}
	if err != nil {
		out.ErrorCode = codeOf(err, data)
		return out
	}
	if out.ErrorCode = checkEpoch(in.CurrentLeaderEpoch, last.LeaderEpoch); out.ErrorCode != errNone {
		return out
	}
	switch {
	case in.LeaderEpoch < 0 || in.LeaderEpoch > last.LeaderEpoch:
		return out // undefined
	case in.LeaderEpoch == 0, in.LeaderEpoch == last.LeaderEpoch, topic == offsetstopic.Name: // that topic has no epochs
		out.LeaderEpoch, out.EndOffset = in.LeaderEpoch, int64(last.Offset)
		return out
	}
	from := first.Offset
	if last.LocalStart > from { // a consumer of recent records must not depend on the object store
		if h, err := s.batchAt(ctx, tp, last.LocalStart); err == nil && h != nil && h.LeaderEpoch <= in.LeaderEpoch {
			from = last.LocalStart
		}
	}
	epoch, end, err := s.searchEpoch(ctx, tp, in.LeaderEpoch, from, last.Offset)
	if err != nil {
		out.ErrorCode = codeOf(err, data)
		return out
	}
	out.LeaderEpoch, out.EndOffset = epoch, int64(end)
	return out
}

// searchEpoch returns the first offset in [from, to) whose batch has a later epoch, or to if there is none. It also
// returns the epoch of the batch before that offset. If there is no such batch, that is the epoch asked for, as in
// Kafka. The search begins near the end, which is in memory, and is where the last epoch ends after a leader has moved.
func (s *service) searchEpoch(
	ctx context.Context, tp api.TopicPartition, epoch int32, from, to record.Offset,
) (int32, record.Offset, error) {
	found, end := epoch, to
	for stride := record.Offset(1); from < to; stride = min(4*stride, 1<<60) {
		middle := max(from+(to-from)/2, to-stride)
		h, err := s.batchAt(ctx, tp, middle)
		switch {
		case api.CodeOf(err) == api.CodeOffsetOutOfRange: // deleted meanwhile
			from = middle + 1
		case err != nil:
			return 0, 0, err
		case h == nil: // compaction has removed all that was there
			to = middle
		case h.LeaderEpoch > epoch:
			to, end = min(middle, h.BaseOffset), h.BaseOffset // nothing is left between middle and a batch behind it
		default:
			found, from = h.LeaderEpoch, h.Next()
		}
	}
	return found, end, nil
}

// batchAt reads the header of the batch that holds an offset. Where compaction has removed the records of that batch,
// it is the header of the next one, or nil if there is none.
func (s *service) batchAt(ctx context.Context, tp api.TopicPartition, at record.Offset) (*record.Header, error) {
	results, err := s.broker.Fetch(ctx,
		api.FetchRequest{MaxBytes: 1, Partitions: []api.FetchPartition{{TopicPartition: tp, Offset: at, MaxBytes: 1}}})
	switch {
	case err != nil:
		return nil, err
	case results[0].Err != nil:
		return nil, results[0].Err
	case len(results[0].Batches) == 0:
		return nil, nil
	}
	h, err := record.ParseHeader(results[0].Batches[0])
	if err != nil {
		return nil, err
	}
	return &h, nil
}
