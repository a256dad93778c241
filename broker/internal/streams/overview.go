package streams

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/load/hotspots"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

// SequenceNumber formats a position in a shard as Kinesis clients see it. Clients store these, so the format must not
// change. The record at offset n has position 2n+1, and position 2n lies just before that record.
func SequenceNumber(createdMs int64, id shard.ID, position int64) string {
	return fmt.Sprintf("4%015d%020d%020d", createdMs, id, position)
}

// List returns the topics that were created as streams and that the caller may describe, sorted by name.
func List(ctx context.Context, b api.Broker) (all []*Stream, _ error) {
	topics, err := b.ListTopics(ctx, false)
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		s, err := Lookup(ctx, b, t.Name)
		switch {
		case err == nil && !s.Plain:
			all = append(all, s)
		case err == nil, ops.IsRefusal(err), api.CodeOf(err) == api.CodeUnknownTopicOrPartition:
			// The topic is no stream, or it has been hidden or deleted since it was listed.
		default:
			return nil, err
		}
	}
	slices.SortFunc(all, func(a, b *Stream) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// ModeOf names how a stream gets its number of shards.
func ModeOf(s *Stream) string {
	switch {
	case s.Plain:
		return "plain"
	case s.OnDemand:
		return "on-demand"
	}
	return "provisioned"
}

// ShardStatus describes a shard to operators.
type ShardStatus struct {
	shard.Shard
	// LastSequence is empty while the shard is open.
	FirstSequence, LastSequence string
	// BytesIn and BytesOut are per second, or -1 if they are unknown.
	BytesIn, BytesOut int64
}

// Shards describes the open and closed shards of a stream, in the order of their IDs.
func Shards(ctx context.Context, b api.Broker, s *Stream) []ShardStatus {
	// After an error the rates are unknown.
	load, _ := ops.Invoke(ctx, b, hotspots.OpDescribeLoad, hotspots.Operations.DescribeLoad, s.Name)
	byPartition := map[int32]hotspots.Partition{}
	for _, p := range load {
		byPartition[p.Partition] = p
	}
	out := make([]ShardStatus, len(s.Shards))
	for i, sh := range s.Shards {
		out[i] = ShardStatus{Shard: sh, FirstSequence: SequenceNumber(s.CreatedMs, sh.ID, 2*int64(sh.Start)),
			BytesIn: -1, BytesOut: -1}
		if sh.Closed {
			out[i].LastSequence = SequenceNumber(s.CreatedMs, sh.ID, 2*int64(sh.End))
		}
		if p, known := byPartition[sh.Partition]; known {
			out[i].BytesIn, out[i].BytesOut = p.BytesIn, p.BytesOut
		}
	}
	return out
}
