package queue

import (
	"testing"
	"time"
)

func TestPromisedWaitOutlastsAStall(t *testing.T) {
	for reason, set := range map[string]func(*Policy){
		ReasonExpired: func(p *Policy) { p.TTL = 0 }, ReasonLength: func(p *Policy) { p.MaxLength = 0 },
	} {
		withPolicy(t, set, func(t *testing.T, p *fakePartition) {
			own := p.service.Subscription("")
			empty := own.BeginWait(10)
			if !empty {
				t.Fatal("the wait has not begun")
			}
			for range 2 { // before the first call of Await, and between two
				p.send(1)
				p.wantDead(4 * demandGrace)
				if got := <-p.await(10); len(got) != 1 {
					t.Fatalf("%+v", got)
				}
			}
			p.send(1)
			p.wantDead(4 * demandGrace)
			own.PromiseAwait(false)
			own.PromiseAwait(true) // does not resume the wait
			p.wantDead(time.Second, "2 "+reason)
		})
	}
}

func TestPromiseDoesNotCoverABacklog(t *testing.T) {
	withPolicy(t, func(p *Policy) { p.TTL = 0 }, func(t *testing.T, p *fakePartition) {
		p.service.Subscription("").BeginWait(demandBatch)
		p.send(demandBatch + 1)
		if got := <-p.await(demandBatch); len(got) != demandBatch {
			t.Fatalf("got %d messages", len(got))
		}
		p.wantDead(2*demandGrace, "128 "+ReasonExpired)
	})
}
