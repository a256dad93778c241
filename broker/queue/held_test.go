package queue

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// holdAll takes messages under pinned locks until there are no more, and returns their number.
func (p *fakePartition) holdAll() (n int) {
	for {
		got, err := p.service.Take(p.t.Context(), TakeRequest{Max: giveAtOnce, MaxBytes: 1 << 20, Lock: UntilSettled})
		if err != nil {
			p.t.Fatal(err)
		}
		if len(got) == 0 {
			return n
		}
		n += len(got)
	}
}

func TestHeldMessagesHaveTheirOwnBoundAndOutlastTheLeader(t *testing.T) {
	const heldMax = 30_000
	withQueue(t, Settings{Queue: true, Lock: time.Minute, HeldMax: heldMax}, func(t *testing.T, p *fakePartition) {
		for range 14 {
			p.send(10_000)
		}
		if n := p.holdAll(); n != openMax+heldMax {
			t.Fatalf("consumers hold %d messages", n)
		}
		p.fail()
		if _, held, err := p.service.Adopt(t.Context()); err != nil || len(held) != openMax+heldMax {
			t.Errorf("the next leader has adopted %d locks, %v", len(held), err)
		}
	})
}

func TestHeldMessagesLeaveDelayedOnesTheirRoom(t *testing.T) {
	settings := Settings{Queue: true, Lock: time.Minute, OpenMax: 100, HeldMax: 500}
	withQueue(t, settings, func(t *testing.T, p *fakePartition) {
		p.send(500)
		p.sendWith(1000, record.Due(time.Now().Add(time.Hour)))
		p.send(1)
		if n := p.holdAll(); n != 501 {
			t.Fatalf("consumers hold %d messages", n)
		}
		time.Sleep(time.Hour)
		if got := p.takeAll(""); len(got) != 1000 {
			t.Errorf("%d delayed messages were delivered", len(got))
		}
	})
}
