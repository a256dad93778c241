package publish

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

type notices []string

func (*notices) Stored(uint64, error)    {}
func (n *notices) Blocked(reason string) { *n = append(*n, reason) }

func TestStalledQueuesBlockOnlyTheirPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 10
		s := New(Config{MemoryLimit: 64 << 20})
		defer s.Close()
		to := func(n byte) []mq.Destination {
			return []mq.Destination{{Queue: &mq.Queue{Topic: "q", ID: mq.QueueID{n}}}}
		}
		for n := range byte(2 * outboxShare) {
			o := s.newOutbox(addressOf(to(n)[0].Queue))
			for o.running = true; s.shortage(to(n)) == ""; { // nothing drains it
				if err := s.add(entry{Destination: to(n)[0], receipt: new(receipt), size: size}); err != nil {
					t.Fatal(err)
				}
			}
			if o.bytes == 0 || o.bytes > s.limit/outboxShare || s.bytes > s.limit+outboxShare*size {
				t.Fatalf("outbox %d holds %d bytes, and all hold %d", n, o.bytes, s.bytes)
			}
		}
		o := s.outboxes[addressOf(to(0)[0].Queue)]
		time.AfterFunc(2*blockedAfter, func() { s.finish(o, s.take(o, 0, math.MaxInt), nil) })
		var got notices
		if err := s.awaitRoom(t.Context(), to(0), &got); err != nil || !slices.Equal(got, notices{lowOnMemory, ""}) {
			t.Errorf("%q, %v", got, err)
		}
	})
}
