package group

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// gapsPerEvent keeps a PassGaps far below the limit for an event.
const gapsPerEvent = 10_000

// Gap is the offsets from From up to To, which a partition has skipped in a recovery. They have no records.
type Gap struct {
	Partition api.PartitionID
	From, To  record.Offset
}

// PassGaps moves the committed offsets that lie in a gap to its end, in all groups. It needs feature.Recovery.
type PassGaps struct{ Gaps []Gap }

func (*PassGaps) kind() eventKind { return kindPassGaps }
func (*PassGaps) groupID() string { return "" }

// PassGaps proposes that event. Consumers get the same records either way, but their lag no longer includes the gaps.
func (c *Coordinator) PassGaps(ctx context.Context, gaps []Gap) error {
	for chunk := range slices.Chunk(gaps, gapsPerEvent) {
		if err := c.do(ctx, &PassGaps{chunk}); err != nil {
			return err
		}
	}
	return nil
}

// passGaps takes the groups as they come: what happens to one does not depend on the others. A moved offset loses its
// leader epoch, because a client would otherwise find the log truncated and go back to the start of the gap.
func (m *Machine) passGaps(e *PassGaps) {
	gaps := make(map[api.PartitionID]Gap, len(e.Gaps))
	for _, gap := range e.Gaps {
		gaps[gap.Partition] = gap
	}
	for _, g := range m.groups {
		for topic, offsets := range g.offsets {
			for p, o := range offsets.ascending {
				if gap := gaps[o.partition]; gap.From <= o.offset && o.offset < gap.To {
					o.offset, o.leaderEpoch = gap.To, -1
					offsets.set(p, o)
					g.touch(api.TopicPartition{Topic: topic, Partition: p})
				}
			}
		}
	}
}

func (e *PassGaps) payload() []byte {
	return wire.PutList(nil, e.Gaps, func(b []byte, gap Gap) []byte {
		return wire.PutInt(wire.PutInt(wire.PutUint(b, uint64(gap.Partition)), int64(gap.From)), int64(gap.To))
	})
}

func (r *reader) passGaps() *PassGaps {
	return &PassGaps{wire.List(&r.Reader, 3, func() Gap {
		return Gap{api.PartitionID(r.Uint()), record.Offset(r.Int()), record.Offset(r.Int())}
	})}
}

// EachCommit calls visit for each transaction whose offsets a command commits. It ignores other bytes.
func EachCommit(command []byte, visit func(producer int64, number uint64)) {
	_, events, _ := decodeCommand(command)
	for _, ev := range events {
		if e, ok := ev.(*TxnEnd); ok && e.Commit {
			visit(e.ProducerID, e.Number)
		}
	}
}
