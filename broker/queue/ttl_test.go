package queue

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

func (p *fakePartition) setTTL(ttl time.Duration) {
	p.setPolicy(func(p *Policy) { p.TTL = ttl })
	synctest.Wait()
}

func TestMessagesKeepTheirTTL(t *testing.T) {
	for _, failover := range []bool{false, true} {
		withQueue(t, Settings{Queue: true, TTLHistory: true}, func(_ *testing.T, p *fakePartition) {
			for _, ttl := range []time.Duration{time.Minute, time.Hour, -1, time.Second} {
				p.setTTL(ttl)
				p.send(1)
				if failover {
					p.fail()
					synctest.Wait()
				}
			}
			p.wantDead(time.Minute - time.Second)
			p.wantDead(time.Second, "0 expired")
			p.wantDead(time.Hour, "0 expired", "1 expired")
			p.hold(5, 2)
			p.wantDead(time.Second, "0 expired", "1 expired", "3 expired")
		})
	}
}

func TestFirstTTLSparesOnlyAnAdoptedBacklog(t *testing.T) {
	for adopted, kept := range map[bool][]record.Offset{true: {0}, false: nil} {
		withQueue(t, Settings{Queue: true, TTLHistory: true}, func(_ *testing.T, p *fakePartition) {
			p.send(1)
			p.setPolicy(func(p *Policy) { p.TTL, p.Adopted = time.Second, adopted })
			p.send(1)
			time.Sleep(time.Minute)
			p.fail()
			p.hold(5, kept...)
		})
	}
}

func TestUnconfirmedTTLIsNotRecorded(t *testing.T) {
	withQueue(t, Settings{Queue: true, TTLHistory: true}, func(_ *testing.T, p *fakePartition) {
		p.setTTL(-1)
		p.alone.Store(true)
		p.fail()
		p.setTTL(time.Second) // from an outdated copy of the policies
		p.send(1)
		p.setTTL(-1)
		p.alone.Store(false)
		p.wantDead(time.Minute)
		p.hold(1, 0)
	})
}

func TestUnconfirmedTTLSparesEarlierMessages(t *testing.T) {
	withQueue(t, Settings{Queue: true, TTLHistory: true}, func(_ *testing.T, p *fakePartition) {
		p.setTTL(-1)
		p.alone.Store(true)
		p.fail()
		synctest.Wait()
		p.send(1)
		p.setTTL(time.Second)
		p.send(1)
		p.setTTL(2 * time.Second)
		p.alone.Store(false)
		p.wantDead(time.Minute)
		p.hold(5, 0)
		p.wantDead(time.Second, "1 expired")
	})
}

func TestFailoverBeforeTheFirstHistoryShortensNoTTL(t *testing.T) {
	for earlier, dead := range map[time.Duration][]string{-1: nil, time.Hour: {"0 expired", "1 expired"}} {
		withQueue(t, Settings{Queue: true, TTLHistory: true}, func(_ *testing.T, p *fakePartition) {
			p.alone.Store(true)
			p.setTTL(earlier)
			p.send(1)
			p.setPolicy(func(p *Policy) { p.TTL, p.EarlierTTL = time.Second, earlier })
			p.fail()
			p.send(1)
			p.alone.Store(false)
			p.wantDead(time.Minute)
			p.fail()
			p.wantDead(time.Hour, dead...)
			if dead == nil {
				p.hold(5, 0)
				p.wantDead(time.Second, "1 expired")
			}
		})
	}
}

func TestTTLHistoryIsNotReplicatedAtLevel9(t *testing.T) {
	withQueue(t, Settings{Queue: true}, func(t *testing.T, p *fakePartition) {
		p.setTTL(-1)
		p.send(1)
		p.setTTL(time.Second)
		p.wantDead(time.Minute)
		if n := p.proposed.Load(); n > 0 {
			t.Errorf("%d commands", n)
		}
	})
}

func TestFullTTLHistoryShortensNoTTL(t *testing.T) {
	var h ttlHistory
	const changes = 2 * ttlPeriodsMax
	for i := range record.Offset(changes) {
		h = h.with(ttlPeriod{i, int64(changes - i)}, 0)
	}
	for i := range record.Offset(changes) {
		if len(h) != ttlPeriodsMax || h.at(i) < int64(changes-i) {
			t.Fatalf("%d periods, and offset %d has a TTL of %d", len(h), i, h.at(i))
		}
	}
	if trimmed := h.with(ttlPeriod{changes, noTTL}, changes-1); len(trimmed) != 2 {
		t.Errorf("after retention: %v", trimmed)
	}
}
