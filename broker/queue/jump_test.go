package queue

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/partition/wallclock"
	"github.com/flotilla-log/flotilla/proto/record"
)

const year = 365 * 24 * time.Hour

// leadSince has a broker lead whose clock has told another time until a moment ago.
func (p *fakePartition) leadSince(before time.Time) {
	p.guard = new(wallclock.Guard)
	p.guard.Believe(before, time.Now())
	p.fail()
}

// expiring are queues whose messages are dropped after an hour.
var expiring = map[string]Settings{
	"plain":      {Queue: true, Lock: time.Minute, Expire: time.Hour},
	"order":      {Queue: true, Lock: time.Minute, Expire: time.Hour, Order: true},
	"fifo":       {Queue: true, Lock: time.Minute, Expire: time.Hour, Order: true, FIFO: true},
	"priorities": {Queue: true, Lock: time.Minute, Expire: time.Hour, Priorities: true},
}

// TestClockJumpExpiresNothing: messages stay for their time, and no longer, while the leader's clock is a year ahead.
// So they do after it was put right, although the log's time stays where it was.
func TestClockJumpExpiresNothing(t *testing.T) {
	for name, s := range expiring {
		for whose, behind := range map[string]time.Duration{"leader": year, "log": 0} {
			t.Run(name+"/"+whose, func(t *testing.T) {
				withQueue(t, s, func(t *testing.T, p *fakePartition) {
					// The test's clock cannot be set. So the true time is a year before it, or the log's a year after.
					now := func() time.Time { return time.Now().Add(-behind) }
					p.leadSince(now())
					p.stamp(now().Add(year))
					p.sendAt(now().UnixMilli(), 3, []byte("k"))
					p.settle(p.expect(1, 0)[0], Settlement{Item: Item{Verb: Release}})
					time.Sleep(59 * time.Minute)
					for _, m := range p.expect(2, 0, 1) {
						p.settle(m, Settlement{Item: Item{Verb: Release}})
					}
					time.Sleep(2 * time.Minute)
					p.expect(3)
					if from := p.machine.Unsettled(); from != 3 {
						t.Errorf("after their time, messages are kept from %d", from)
					}
				})
			})
		}
	}
}

// TestClockJumpKeepsSavedPositions: a leader whose clock is a year ahead does not take a saved position for ended.
func TestClockJumpKeepsSavedPositions(t *testing.T) {
	withQueue(t, Settings{Queue: true, Lock: time.Minute}, func(t *testing.T, p *fakePartition) {
		now := time.Now().Add(-year)
		p.leadSince(now)
		p.saved = now.Add(time.Hour)
		p.send(1)
		p.take(1)
		if err := p.service.Like(t.Context(), Attempt{}, savedGroup, ""); err != nil {
			t.Fatal(err)
		}
		for _, want := range []bool{true, false} {
			if time.Sleep(90 * time.Minute); p.machine.has(savedGroup) != want {
				t.Fatalf("the position is there: %t", !want)
			}
		}
	})
}

// TestSettingsConfirmedInTheFuture: the clock was ahead when the settings were last confirmed. They are not new for
// that.
func TestSettingsConfirmedInTheFuture(t *testing.T) {
	withQueue(t, Settings{Queue: true, Lock: time.Hour, DeadLetter: "dead", Expire: time.Second},
		func(t *testing.T, p *fakePartition) {
			term, err := p.service.lead()
			if err != nil {
				t.Fatal(err)
			}
			term.synced.Store(time.Now().Add(year).UnixNano())
			p.alone.Store(true)
			p.send(2)
			if time.Sleep(time.Minute); len(p.dead()) > 0 {
				t.Error("messages have expired by settings that nobody confirms")
			}
		})
}

// TestRewind: a leader's clock was a year ahead, and the log's time is set back. What was begun by that clock ends
// after its own time, and a scheduled message waits for its date.
func TestRewind(t *testing.T) {
	for name, s := range expiring {
		s.Expire = 0
		t.Run(name, func(t *testing.T) {
			withQueue(t, s, func(t *testing.T, p *fakePartition) {
				p.stamp(time.Now().Add(year))
				for _, key := range []string{"locked", "paused", "lined up"} {
					p.sendKeyed(1, []byte(key))
				}
				p.settle(p.expect(2, 0, 1)[1], Settlement{Item: Item{Verb: Release, Ms: 10_000}})
				p.rewind()
				p.sendWith(1, record.Due(time.Now().Add(time.Hour)))
				accept := Settlement{Item: Item{Verb: Accept}}
				for _, next := range []struct {
					after  time.Duration
					offset record.Offset
				}{{0, 2}, {10 * time.Second, 1}, {50 * time.Second, 0}, {59 * time.Minute, 3}} {
					if next.after > 0 {
						time.Sleep(next.after - time.Second)
						p.expect(4)
						time.Sleep(time.Second)
					}
					p.settle(p.expect(4, next.offset)[0], accept)
				}
			})
		})
	}
}

// TestRewindWithBacklog: all brokers' clocks were a year ahead when messages of a FIFO queue were lined up and went to
// pages. They do not wait for that year. A scheduled one among them waits for its date.
func TestRewindWithBacklog(t *testing.T) {
	const sent = 90
	s := Settings{Queue: true, Lock: time.Minute, Order: true, FIFO: true, OpenMax: 100}
	withQueue(t, s, func(t *testing.T, p *fakePartition) {
		clock := wallclock.NewClock(time.Now, func() []time.Duration { return []time.Duration{year, year} })
		clock.Compare()
		p.guard = &wallclock.Guard{Clock: clock}
		p.fail()
		p.stamp(clock.Now())
		p.sendKeyed(1, []byte("k"))
		first := p.expect(1, 0)[0]
		p.sendKeyed(sent/2-1, []byte("k"))
		p.sendKeyed(1, []byte("k"), record.Due(time.Now().Add(time.Hour)))
		p.sendKeyed(sent/2-1, []byte("k"))
		p.expect(1)
		p.expect(1)
		p.machine.view("", func(g *group, _ int64) {
			if g.paged() < sent*2/3 {
				t.Errorf("%d messages are on pages", g.paged())
			}
		})
		p.leadSince(time.Now())
		p.rewind()
		accept := Settlement{Item: Item{Verb: Accept}}
		p.settle(first, accept)
		for offset := record.Offset(1); offset < sent; offset++ {
			if offset == sent/2 {
				p.expect(1)
				time.Sleep(time.Hour)
			}
			p.settle(p.expect(1, offset)[0], accept)
		}
	})
}
