package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ListOffsets, versions 1 to 11. v2: isolation level; v4: leader epoch; v6: flexible; v7: max timestamp (KIP-734); v8:
// earliest local (KIP-405); v9: latest tiered; v10: a timeout; v11: earliest pending upload.

// Negative timestamps ask for a position in the log.
const (
	timestampLatest        = -1
	timestampEarliest      = -2
	timestampMax           = -3
	timestampEarliestLocal = -4
	timestampTiered        = -5
	timestampPendingUpload = -6
)

func offset(n int64) record.Offset { return record.Offset(n) }

func (s *service) listOffsets(ctx context.Context, _ *request, req *kmsg.ListOffsetsRequest) reply {
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	g := newCrew()
	count := map[api.TopicPartition]int{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			count[api.TopicPartition{Topic: t.Topic, Partition: p.Partition}]++
		}
	}
	resp.Topics = make([]kmsg.ListOffsetsResponseTopic, len(req.Topics))
	for i := range req.Topics {
		in, out := &req.Topics[i], &resp.Topics[i]
		in.Partitions = onceBy(in.Partitions, func(p kmsg.ListOffsetsRequestTopicPartition) int32 { return p.Partition })
		out.Topic, out.Partitions = in.Topic, make([]kmsg.ListOffsetsResponseTopicPartition, len(in.Partitions))
		for j := range in.Partitions {
			g.do(func() {
				tp := api.TopicPartition{Topic: in.Topic, Partition: in.Partitions[j].Partition}
				out.Partitions[j] = s.listOffset(ctx, tp, &in.Partitions[j], req, count[tp] > 1)
			})
		}
	}
	g.wait()
	return resp
}

func (s *service) listOffset(
	ctx context.Context, tp api.TopicPartition, in *kmsg.ListOffsetsRequestTopicPartition,
	req *kmsg.ListOffsetsRequest, twice bool,
) kmsg.ListOffsetsResponseTopicPartition {
	out := kmsg.NewListOffsetsResponseTopicPartition()
	out.Partition, out.Offset, out.Timestamp, out.LeaderEpoch = tp.Partition, -1, -1, -1
	since, known := timestampSince[in.Timestamp]
	switch {
	case twice:
		out.ErrorCode = errInvalidRequest
		return out
	case in.Timestamp < 0 && (!known || req.Version < since):
		out.ErrorCode = errUnsupportedVersion
		return out
	}
	pos := toPosition(in.Timestamp)
	pos.Isolation = isolation(req.IsolationLevel)
	l, err := s.findOffset(ctx, tp, pos)
	if err != nil {
		out.ErrorCode = codeOf(err, data)
		return out
	}
	if out.ErrorCode = checkEpoch(in.CurrentLeaderEpoch, l.LeaderEpoch); out.ErrorCode != errNone {
		return out
	}
	l.Offset = tierOffset(in.Timestamp, l)
	if in.Timestamp == timestampPendingUpload && !s.awaitsUpload(ctx, tp, l.Offset) {
		l.Offset = -1
	}
	out.Offset, out.Timestamp = int64(l.Offset), l.Timestamp
	if l.Offset >= 0 {
		out.LeaderEpoch = s.epochAt(ctx, tp, pos, l)
	}
	return out
}

// epochAt returns the leader epoch in which the record at an offset was written. At the end of the log it is the
// present one, and so it is in the offsets topic, whose batches have no epochs.
func (s *service) epochAt(ctx context.Context, tp api.TopicPartition, pos api.Position, l api.ListedOffset) int32 {
	if pos.Kind == api.PositionLatest || tp.Topic == offsetstopic.Name {
		return l.LeaderEpoch
	}
	fallback := l.LeaderEpoch
	if l.Offset < l.LocalStart {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, remoteEpochWait)
		defer cancel()
		fallback = -1
	}
	if h, err := s.batchAt(ctx, tp, l.Offset); err == nil && h != nil {
		return h.LeaderEpoch
	}
	return fallback
}

// remoteEpochWait is how long an offset waits for its epoch from the object store. Clients do without the epoch.
const remoteEpochWait = 500 * time.Millisecond

// timestampSince has the first version that knows each of the negative timestamps.
var timestampSince = map[int64]int16{
	timestampLatest: 1, timestampEarliest: 1, timestampMax: 7, timestampEarliestLocal: 8, timestampTiered: 9,
	timestampPendingUpload: 11,
}

// toPosition returns the earliest position for the bounds of the tiers, which tierOffset then finds in the answer.
func toPosition(ts int64) api.Position {
	switch {
	case ts >= 0:
		return api.Position{Kind: api.PositionTimestamp, Timestamp: ts}
	case ts == timestampLatest:
		return api.Position{Kind: api.PositionLatest}
	case ts == timestampMax:
		return api.Position{Kind: api.PositionMaxTimestamp}
	}
	return api.Position{Kind: api.PositionEarliest}
}

func tierOffset(ts int64, l api.ListedOffset) record.Offset {
	switch {
	case ts == timestampEarliestLocal:
		return max(l.Offset, l.LocalStart)
	case ts == timestampTiered:
		return l.ArchivedEnd - 1
	case ts == timestampPendingUpload:
		return max(l.Offset, l.ArchivedEnd)
	}
	return l.Offset
}

// awaitsUpload reports whether a tiered partition has a record at the first offset that is not in the object store. If
// the end of the log cannot be found, it assumes so.
func (s *service) awaitsUpload(ctx context.Context, tp api.TopicPartition, first record.Offset) bool {
	if !s.traits(s.topicsNamed([]string{tp.Topic})[tp.Topic].ID).Tiered {
		return false
	}
	end, err := s.findOffset(ctx, tp, api.Position{Kind: api.PositionLatest})
	return err != nil || first < end.Offset
}
