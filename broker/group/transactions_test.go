package group

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/scripts/seed"
)

// commitModel knows all commits of a group, in order. Kafka's rule, and ours, is that the last one of those that took
// effect is the group's offset.
type commitModel map[api.TopicPartition][]modelCommit

type modelCommit struct {
	offset record.Offset
	waits  int64 // for the transaction of this producer; 0: took effect
}

func (c commitModel) add(offsets []api.OffsetCommit, producer int64) {
	for _, o := range offsets {
		c[o.TopicPartition] = append(c[o.TopicPartition], modelCommit{o.Offset, producer})
	}
}

func (c commitModel) end(producer int64, commit bool) {
	for tp, commits := range c {
		var left []modelCommit
		for _, m := range commits {
			if m.waits == producer {
				if !commit {
					continue
				}
				m.waits = 0
			}
			left = append(left, m)
		}
		c[tp] = left
	}
}

func (c commitModel) offset(tp api.TopicPartition) record.Offset {
	newest := noOffset.offset
	for _, m := range c[tp] {
		if m.waits == 0 {
			newest = m.offset
		}
	}
	return newest
}

// TestLaterCommitWins has producers commit offsets of the same partitions in transactions that overlap, and others
// without one, up to four of them in one command.
func TestLaterCommitWins(t *testing.T) {
	first := seed.New(t)
	for round := range uint64(50) {
		rng := rand.New(rand.NewPCG(first, round))
		m, model := NewMachine(nil), commitModel{}
		next := record.Offset(0)
		for index := range raftlog.Index(200) {
			var events []Event
			for range 1 + rng.IntN(4) {
				producer := int64(1 + rng.IntN(4))
				var offsets []api.OffsetCommit
				for p := range int32(3) {
					if next++; rng.IntN(2) == 0 {
						offsets = append(offsets, api.OffsetCommit{TopicPartition: api.TopicPartition{Topic: "t", Partition: p},
							Offset: next})
					}
				}
				switch n := rng.IntN(10); {
				case n < 6:
					events = append(events, &TxnCommit{Group: "g", Generation: -1, ProducerID: producer, Number: 1,
						Offsets: offsets})
					model.add(offsets, producer)
				case n < 9:
					events = append(events, &TxnEnd{ProducerID: producer, Number: 1, Commit: n < 8})
					model.end(producer, n < 8)
				default:
					events = append(events, &Commit{Group: "g", Generation: -1, Offsets: offsets})
					model.add(offsets, 0)
				}
			}
			if _, ok := m.Apply(EncodeCommand(Limits{Ordered: true}, events...), time.UnixMilli(0), 1+index).([]Result); !ok {
				t.Fatal("the command was refused")
			}
			if rng.IntN(10) == 0 {
				m = restored(t, m)
			}
			for tp := range model {
				got := noOffset
				m.view("g", func(g *group) {
					if g != nil {
						if o, ok := g.offset(tp); ok {
							got = o
						}
					}
				})
				if want := model.offset(tp); got.offset != want {
					t.Fatalf("round %d, command %d: %v is at %d, and the last commit that counts was %d", round, index, tp,
						got.offset, want)
				}
			}
		}
	}
}
