package dispatch

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A consumer with readCompacted passes over what compaction has hidden. As in Pulsar, that acknowledges nothing, so
// another consumer of the subscription can still get those messages.

// hiddenAround returns the hidden range that has an offset, or the empty range at that offset.
func (l *leader) hiddenAround(o record.Offset) cursor.Range {
	return l.machine.AckedAround(pulsar.CompactionSubscription, o)
}

func (l *leader) isHidden(r record.Record) bool { return l.hiddenAround(r.Offset).To > r.Offset }

// nextVisible returns the first offset from o on that compaction does not hide from the consumer.
func (c *consumer) nextVisible(o record.Offset) record.Offset {
	if !c.req.ReadCompacted {
		return o
	}
	return c.sub.leader.hiddenAround(o).To
}

// visible returns the part of an entry that the consumer gets, or nil.
func (c *consumer) visible(e *pulsar.Entry) *pulsar.Entry {
	if !c.req.ReadCompacted {
		return e
	}
	s, part := c.sub, *e
	part.Records = slices.DeleteFunc(slices.Clone(e.Records), func(r record.Record) bool {
		settled := s.acked.Missing(r.Offset) != r.Offset || s.pending.withheld.Missing(r.Offset) != r.Offset
		return settled || s.leader.isHidden(r)
	})
	if len(part.Records) == 0 {
		return nil
	}
	stored.InheritOrigin(&part.Records[0], &e.Records[0])
	return &part
}

// pending is subscription.unacknowledged for a result of visible.
func (c *consumer) pending(e *pulsar.Entry) (messages int64, ackSet []int64) {
	if !c.req.ReadCompacted || len(e.Records) == e.Size {
		return c.sub.unacknowledged(e)
	}
	ackSet = make([]int64, (e.Size+63)/64)
	for i := range e.Records {
		index := e.Records[i].Offset - e.ID
		ackSet[index/64] |= 1 << (index % 64)
	}
	return int64(len(e.Records)), ackSet
}

// lastID finds the last message that the consumer can get. A reader would wait forever for a hidden one.
func (c *consumer) lastID(ctx context.Context) (pulsar.LastID, error) {
	l := c.sub.leader
	if !c.req.ReadCompacted {
		return l.lastID(ctx)
	}
	offsets := l.log.Offsets()
	for at := offsets.Stable - 1; at >= offsets.LogStart; {
		if hidden := l.hiddenAround(at); hidden.To > at {
			at = hidden.From - 1
			continue
		}
		w, err := l.read(ctx, at, 1)
		if err != nil {
			return pulsar.LastID{}, err
		}
		for _, e := range slices.Backward(w.entries) {
			for _, r := range slices.Backward(e.Records) {
				if l.isHidden(r) {
					continue
				}
				if e.Batch {
					return pulsar.LastID{Entry: e.ID, Index: int(r.Offset - e.ID)}, nil
				}
				return pulsar.LastID{Entry: e.ID, Index: e.Opaque() - 1}, nil
			}
		}
		at, err = l.offsetBefore(ctx, w)
		if err != nil {
			return pulsar.LastID{}, err
		}
	}
	return pulsar.LastID{Entry: -1, Index: -1}, nil
}
