package queue

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// pressureBytes takes a tenant of newTestPool to each level, and leaves room for the state of a test.
var pressureBytes = map[Pressure]int64{BeyondShare: testPoolBytes, BeyondCeiling: testPoolBytes*3/2 + 1,
	BeyondDouble: testPoolBytes*2 + 1, Exhausted: testPoolBytes * 3}

// underLimit has the partition go on under a memory limit, and returns another account of its tenant.
func (p *fakePartition) underLimit() *Account {
	memory := newTestPool()
	p.chargeTo(memory.Open("jobs"))
	return memory.Open("others")
}

// checkGrowth compares what build adds to the heap with what it adds to the pool of an account.
func checkGrowth(t *testing.T, a *Account, build func()) {
	t.Helper()
	pooltest.CheckCharge(t, func() (any, int64) {
		before, _ := a.pool.Usage()
		build()
		after, _ := a.pool.Usage()
		return a, after - before
	})
}

func (p *fakePartition) count() Counts {
	p.t.Helper()
	c, err := p.service.Count(p.t.Context(), "")
	if err != nil {
		p.t.Fatal(err)
	}
	return c
}

func (p *fakePartition) openMessages() (n int) {
	p.machine.view("", func(g *group, _ int64) { n = len(g.open) })
	return n
}

func TestWorstTallies(t *testing.T) {
	for name, headers := range map[string]func(i int) []record.HeaderField{
		"IDs":        func(i int) []record.HeaderField { return []record.HeaderField{dedupID(i)} },
		"duplicates": func(int) []record.HeaderField { return []record.HeaderField{dedupID(0)} },
		"delayed": func(int) []record.HeaderField {
			return []record.HeaderField{record.Due(time.Now().Add(time.Hour))}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, Settings{Lock: time.Hour, Dedup: time.Hour}, func(t *testing.T, p *fakePartition) {
				others := p.underLimit()
				p.send(1) // counts open no message behind a ready one
				for i := range shapeSize {
					p.sendWith(1, headers(i)...)
				}
				p.service.cfg.Machine.leader.Load().desk("")
				checkGrowth(t, others, func() {
					if err := p.service.withTally(t.Context(), p, "", matchList{}, func(*tally) {}); err != nil {
						t.Fatal(err)
					}
				})
			})
		})
	}
}

func TestCountsUnderPressure(t *testing.T) {
	withQueue(t, Settings{Lock: time.Hour, Dedup: time.Hour}, func(t *testing.T, p *fakePartition) {
		others := p.underLimit()
		others.Add(pressureBytes[BeyondShare])
		leaderBytes := func() int64 { return others.pool.used.Load() - others.bytes - p.service.cfg.Account.bytes }
		p.sendIDs(time.Now().UnixMilli(), 0, 600)
		p.sendIDs(time.Now().UnixMilli(), 0, 600)
		if c := p.count(); c.Ready != 800 || leaderBytes() == 0 {
			t.Errorf("%+v, in %d bytes; want 600 messages and 200 duplicates that were not read", c, leaderBytes())
		}
		others.Add(-pressureBytes[BeyondShare])
		p.expectCounts(Counts{Ready: 600})
		p.expectDelivered("all but the duplicates", 600)
		if leaderBytes() != 0 {
			t.Errorf("%d bytes are charged for messages that are gone", leaderBytes())
		}
	})
}

func TestTallyDoesNotKeepItsTenantUnderPressure(t *testing.T) {
	for name, use := range map[string]func(*fakePartition){
		"count":    func(p *fakePartition) { p.count() },
		"delivery": func(p *fakePartition) { p.take(1) },
	} {
		withQueue(t, Settings{Lock: time.Hour, Dedup: time.Hour}, func(t *testing.T, p *fakePartition) {
			others := p.underLimit()
			p.sendIDs(time.Now().UnixMilli(), 0, 2*allowances[BeyondShare].cached)
			p.machine.leader.Load().desk("")
			p.count()
			for others.Pressure() == WithinShare {
				others.Add(1 << 10)
			}
			use(p)
			if others.Pressure() != WithinShare {
				t.Errorf("the pressure lasts after a %s", name)
			}
		})
	}
}

func TestWorstPages(t *testing.T) {
	withQueue(t, Settings{Lock: time.Hour}, func(t *testing.T, p *fakePartition) {
		others := p.underLimit()
		const pages = 900
		checkGrowth(t, others, func() {
			var events []Event
			for o := range record.Offset(pages) { // a key with one page has the largest entry in group.backlogs
				f := facts{key: key(2*o + 1)}
				events = append(events, &Take{Next: o, UpTo: o + 1, Later: []Later{{o, 1}}, Facts: []facts{f}},
					&PageOut{Key: f.key, List: []Waiting{{Later: Later{o, 1}}}})
			}
			p.machine.mu.Lock()
			defer p.machine.mu.Unlock()
			for i, ev := range events {
				if p.machine.stepAndCharge(ev, place{1, i}).Stale {
					t.Fatalf("event %d had no effect", i)
				}
			}
		})
	})
}

func TestWorstPageCaches(t *testing.T) {
	withQueue(t, Settings{Lock: time.Hour}, func(t *testing.T, p *fakePartition) {
		others := p.underLimit()
		p.machine.groups[""] = &group{pages: []page{{due: never, left: 1}}}
		d := p.machine.leader.Load().desk("")
		checkGrowth(t, others, func() {
			for i := range 1000 {
				var labels set[any]
				for j := range 17 {
					labels.add([10]int{i, j}) // as large as that of a JMS selector
				}
				d.index.refused(place{event: i}, &customer{}, labels, WithinShare)
			}
			d.chargeCaches()
		})
		checkGrowth(t, others, func() {
			d.pages = map[place]pageRead{}
			for i := range 5000 {
				d.pages[place{event: i}] = pageRead{next: make([]listed, i%10)}
			}
			d.chargeCaches()
		})
		d.t.dropDesk("")
		d.chargeCaches()
		if used, _ := others.pool.Usage(); used != 0 {
			t.Errorf("%d bytes are charged for a desk that is gone", used)
		}
	})
}

func TestWorstSubscriptions(t *testing.T) {
	withQueue(t, Settings{Lock: time.Hour}, func(t *testing.T, p *fakePartition) {
		others := p.underLimit()
		checkGrowth(t, others, func() {
			for i := range 2000 {
				name := fmt.Sprintf("%249d", i)
				if err, failed := p.machine.Apply(encoded(&Seek{Group: name}), time.Now(), 1).(error); failed {
					t.Fatal(err)
				}
				p.machine.leader.Load().desk(name)
			}
		})
	})
}

func TestWorstMatches(t *testing.T) {
	withFan(t, fanOut, func(t *testing.T, p *fanPartition) {
		memory, configure := NewMemoryPool(1<<30, hclog.NewNullLogger()), p.configure
		p.configure = func(cfg *Config) {
			configure(cfg)
			cfg.Account = memory.Open("jobs")
		}
		const subscriptions = 20
		p.subscribe(subscriptions)
		for i := range subscriptions {
			p.sendTo(i, 4200)
		}
		checkGrowth(t, memory.Open("others"), func() {
			p.fail()
			rounds()
		})
	})
}

func TestNewSubscriptionsUnderPressure(t *testing.T) {
	withQueue(t, Settings{Lock: time.Hour, Only: []string{"named"}}, func(t *testing.T, p *fakePartition) {
		p.underLimit().Add(pressureBytes[BeyondDouble])
		for i := range allowances[BeyondDouble].groups {
			if err := p.service.AdmitSubscription(fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
			p.apply(encoded(&Seek{Group: fmt.Sprint(i)}))
		}
		if err := p.service.AdmitSubscription("new"); api.CodeOf(err) != api.CodePolicyViolation {
			t.Errorf("a new subscription: %v", err)
		}
		for _, name := range []string{"", "0", "named"} {
			if err := p.service.AdmitSubscription(name); err != nil {
				t.Errorf("subscription %q: %v", name, err)
			}
		}
	})
}

// receiveInOrder settles messages until there are none, and returns how many there were.
func (p *fakePartition) receiveInOrder() (n int) {
	p.t.Helper()
	last := record.Offset(-1)
	for {
		ready, _, _ := p.service.Ready("")
		got := p.take(1000)
		if len(got) == 0 {
			return n
		}
		if ready == 0 {
			p.t.Fatal("a waiting receive would not have been woken")
		}
		for _, m := range got {
			if m.Offset <= last {
				p.t.Fatalf("offset %d follows %d", m.Offset, last)
			}
			last = m.Offset
		}
		n += p.acceptAll(got)
	}
}

func TestSkippedMessagesReturnWithinTheAllowance(t *testing.T) {
	const backlog = 3600
	for pressure, bytes := range pressureBytes {
		withSkippedPages(t, 1200, func(*Policy) {}, func(t *testing.T, p *fakePartition) {
			others := p.underLimit()
			for range backlog / 100 {
				p.send(100)
			}
			p.pick(pickFrom(backlog), 1)
			others.Add(bytes)
			most := max(p.openMessages(), allowances[pressure].open)*5/4 + allowances[pressure].open/4

			held := p.hoard()
			if p.openMessages() > most {
				t.Errorf("pressure %d: a consumer that settles nothing has opened %d", pressure, p.openMessages())
			}
			settled := p.acceptAll(held)
			// Selectors bring back the last pages, whose other messages then wait behind the first.
			for from := record.Offset(backlog - 1); from > backlog/2; from -= 100 {
				by := &byOffset{accepts: func(o record.Offset) bool { return o == from }}
				got, err := p.service.Select(t.Context(), holding(1), by, false)
				if err != nil || p.openMessages() > most {
					t.Fatalf("pressure %d: selectors have opened %d: %v", pressure, p.openMessages(), err)
				}
				settled += p.acceptAll(got)
			}
			if n := p.receiveInOrder(); settled+n != backlog {
				t.Errorf("pressure %d: %d of %d messages were delivered", pressure, settled+n, backlog)
			}
		})
	}
}

func TestSmallestAllowanceDeliversEverything(t *testing.T) {
	for name, s := range map[string]Settings{"plain": {}, "ordered": {Order: true}, "fair": {Fair: true},
		"FIFO": {Order: true, FIFO: true}, "priorities": {Priorities: true}} {
		s.Lock = time.Hour
		withQueue(t, s, func(t *testing.T, p *fakePartition) {
			p.underLimit().Add(pressureBytes[Exhausted])
			for i := range 20 {
				p.sendKeyed(5, []byte{byte(i % 3)})
				p.sendWith(5, record.Due(time.Now().Add(time.Minute)))
			}
			held := p.hoard()
			if p.openMessages() > allowances[Exhausted].open*5/4 { // with the reserve
				t.Errorf("%s: %d messages are open", name, p.openMessages())
			}
			n := p.acceptAll(held)
			wake.Pause(t.Context(), 2*time.Minute)
			p.expectDelivered(name, 200-n)
		})
	}
}
