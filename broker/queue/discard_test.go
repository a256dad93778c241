package queue

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestUnroutedDeadLettersDelayNoOthers(t *testing.T) {
	withPolicy(t, func(p *Policy) { p.TTL = 0 }, func(t *testing.T, p *fakePartition) {
		const unrouted = giveAtOnce + 1
		p.sendKeyed(unrouted, []byte(unfitKey))
		p.wantDead(5 * time.Second)
		p.send(1)
		p.wantDead(2*enforceEvery, fmt.Sprint(unrouted, " expired"))
		if c, err := p.service.Count(t.Context(), ""); err != nil || c.Dead != unrouted {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

func TestDeadLettersResumeWhenSettingsAreConfirmed(t *testing.T) {
	withPolicy(t, func(p *Policy) { p.MaxLength = 1 }, func(_ *testing.T, p *fakePartition) {
		p.refuseDead(errors.New("no leader"))
		p.send(2)
		p.wantDead(time.Second)
		p.alone.Store(true)
		p.fail()
		p.refuseDead(nil)
		p.wantDead(15 * time.Second)
		p.alone.Store(false)
		p.wantDead(tendEvery, "0 length")
	})
}

// The JMS scheduler relies on this: a queue without consumers writes late messages to pages, and reads on behind them.
func TestLateMessagesDelayNoDeadLetters(t *testing.T) {
	const most, late = 200, 1000
	withQueue(t, Settings{Queue: true, Lock: time.Minute, OpenMax: most}, func(t *testing.T, p *fakePartition) {
		p.setPolicy(func(*Policy) {})
		schedule := func(n int, delay time.Duration) {
			due := time.Now().Add(delay)
			p.sendWith(n, record.Due(due), numberHeader(record.ExpiresHeader, due.UnixMilli()))
		}
		schedule(late, time.Hour)
		schedule(1, time.Second)
		p.wantDead(2*time.Second, fmt.Sprint(late, " expired"))
		<-time.After(time.Hour + time.Minute) // virtual time
		if n := len(p.dead()); n != late+1 {
			t.Errorf("%d dead letters", n)
		}
	})
}
