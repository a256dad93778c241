package queue

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// skipGap adds the empty batches of a recovery.
func (p *fakePartition) skipGap() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for to := p.end + record.RecoveryGap; p.end < to; {
		next := min(to, p.end+math.MaxInt32)
		p.batches = append(p.batches, record.BuildEmpty(p.end, next, 1))
		p.end = next
	}
}

func TestGroupAtALostOffsetIsReady(t *testing.T) {
	withQueue(t, Settings{Queue: true, Lock: time.Minute}, func(t *testing.T, p *fakePartition) {
		p.skipGap()
		p.send(2)
		if err := p.service.Seek(t.Context(), Attempt{}, "", 500, false); err != nil {
			t.Fatal(err)
		}
		if n, _, err := p.service.Ready(""); err != nil || n == 0 {
			t.Errorf("%d messages are ready: %v", n, err)
		}
		if c, err := p.service.Count(t.Context(), ""); err != nil || c.Ready == 0 {
			t.Errorf("%+v, %v", c, err)
		}
		p.hold(10, record.RecoveryGap, record.RecoveryGap+1)
	})
}

func TestEachCommit(t *testing.T) {
	var got []Transaction
	for _, command := range [][]byte{nil, {0xF1, 1}, encodeCommand([][]byte{
		encodeEvent(&Resolve{Transaction{7, 1}, false}), encodeEvent(&Resolve{Transaction{7, 2}, true})})} {
		EachCommit(command, func(producer int64, number uint64) { got = append(got, Transaction{producer, number}) })
	}
	if len(got) != 1 || got[0] != (Transaction{7, 2}) {
		t.Errorf("got %v", got)
	}
}

func TestLengthLimitsAndCountsIgnoreTheGapOfARecovery(t *testing.T) {
	const gap = record.RecoveryGap
	for _, priorities := range []bool{false, true} {
		limit := func(p *Policy) { p.MaxLength, p.MaxBytes, p.Priorities = 4, 1000, priorities }
		withPolicy(t, limit, func(t *testing.T, p *fakePartition) {
			wantReady := func(want int) {
				t.Helper()
				if c, err := p.service.Count(t.Context(), ""); err != nil || c.Ready != want {
					t.Fatalf("%+v, %v; want %d ready", c, err, want)
				}
			}
			p.send(2)
			p.skipGap()
			wantReady(2)
			p.send(2)
			p.wantDead(time.Minute)
			wantReady(4)
			p.send(3)
			p.wantDead(time.Minute, "0 length", "1 length", fmt.Sprint(int64(gap+2), " length"))
			p.hold(10, gap+3, gap+4, gap+5, gap+6)
			wantReady(0)
		})
	}
}
