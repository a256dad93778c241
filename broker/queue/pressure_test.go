package queue

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const testPoolBytes = 8 << 20

func newTestPool() *MemoryPool { return NewMemoryPool(testPoolBytes, hclog.NewNullLogger()) }

// chargeTo has the partition go on under a memory limit.
func (p *fakePartition) chargeTo(a *Account) {
	p.configure = func(cfg *Config) { cfg.Account = a }
	p.fail()
}

// hoard receives all that it can, and settles nothing.
func (p *fakePartition) hoard() (all []Message) {
	for got := p.take(1000); len(got) > 0; got = p.take(1000) {
		all = append(all, got...)
	}
	return all
}

func (p *fakePartition) sendIDs(ms int64, from, to int) {
	for id := from; id < to; id++ {
		p.sendAt(ms, 1, nil, dedupID(id))
	}
}

func (p *fakePartition) expectDelivered(what string, want int) {
	p.t.Helper()
	if got := len(p.takeAll("")); got != want {
		p.t.Fatalf("%s: %d messages were delivered, want %d", what, got, want)
	}
}

func TestTenantAtItsShareLeavesOthersWorking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := newTestPool()
		start := func(tenant tenancy.Key, messages int) *fakePartition {
			p := newFake(t, Settings{Lock: time.Hour})
			p.chargeTo(memory.Open(tenant.Prefix() + "jobs"))
			t.Cleanup(p.service.LeaderStop)
			for range messages / 100 {
				p.send(100)
			}
			return p
		}
		noisy := start(tenancy.Default, 90_000)
		held := noisy.hoard()
		if used, _ := memory.Usage(); used > testPoolBytes+groupCharge || len(held) < 30_000 || len(held) > 60_000 {
			t.Fatalf("%d open messages take %d bytes", len(held), used)
		}
		if n, next, _ := noisy.service.Ready(""); n != 0 || time.Until(next) > pressurePoll {
			t.Errorf("%d are ready, and more at %v", n, next)
		}
		err := noisy.service.Like(t.Context(), Attempt{}, "copy", "")
		if api.CodeOf(err) != api.CodeStorageFull {
			t.Errorf("a copy of the subscription: %v", err)
		}
		if n := len(start(tenancy.NewKey("quiet"), 5000).hoard()); n != 5000 {
			t.Errorf("another tenant has got %d of 5000 messages", n)
		}
		start(tenancy.Default, 3000).expectDelivered("a small queue of the same tenant", 3000)
		noisy.acceptAll(held[:20_000])
		noisy.expectDelivered("after acknowledgements", 90_000-len(held))
	})
}

func TestPressureKeepsTheDeduplicationWindow(t *testing.T) {
	withQueue(t, Settings{Lock: time.Hour, Dedup: 5 * time.Minute}, func(t *testing.T, p *fakePartition) {
		memory := newTestPool()
		p.chargeTo(memory.Open("jobs"))
		others := memory.Open("others")
		others.Add(testPoolBytes * 9 / 4)
		p.sendIDs(time.Now().UnixMilli(), 0, 150)
		p.sendIDs(time.Now().UnixMilli(), 0, 150)
		p.expectDelivered("a backlog under pressure", 100)
		if err := p.service.AdmitSend(); api.CodeOf(err) != api.CodeStorageFull {
			t.Errorf("a send under pressure: %v", err)
		}
		wake.Pause(t.Context(), time.Hour)
		others.Close()
		p.expectDelivered("the rest, without duplicates", 50)
		if err := p.service.AdmitSend(); err != nil {
			t.Error(err)
		}
	})
}

func TestIDsOfAnIdleQueueExpire(t *testing.T) {
	for _, age := range []time.Duration{0, 24 * time.Hour} {
		withQueue(t, Settings{Lock: time.Hour, Dedup: 5 * time.Minute}, func(t *testing.T, p *fakePartition) {
			p.chargeTo(newTestPool().Open("jobs"))
			sentMs := time.Now().Add(-age).UnixMilli()
			p.sendIDs(sentMs, 0, 200)
			p.expectDelivered("first sends", 200)
			wake.Pause(t.Context(), 299*time.Second)
			p.sendIDs(sentMs+299_000, 0, 200)
			p.expectDelivered("duplicates at the end of the window", 0)
			wake.Pause(t.Context(), 2*time.Minute)
			if ids := p.machine.ids.Load(); ids != 0 {
				t.Errorf("%d IDs are left", ids)
			}
		})
	}
}

// TestPressureLeavesPagingWorking checks that messages which wait do not use up a group's small allowance.
func TestPressureLeavesPagingWorking(t *testing.T) {
	withQueue(t, Settings{Lock: time.Hour, Order: true}, func(t *testing.T, p *fakePartition) {
		account := newTestPool().Open("jobs")
		p.chargeTo(account)
		account.Add(testPoolBytes)
		p.sendKeyed(5000, []byte("slow"))
		p.sendKeyed(1, []byte("fast"))
		first := p.expect(1, 0)
		p.acceptAll(p.expect(1, 5000))
		p.acceptAll(first)
		p.expectDelivered("the slow key", 4999)
	})
}

func TestMatchesAreCharged(t *testing.T) {
	withFan(t, fanOut, func(t *testing.T, p *fanPartition) {
		memory, configure := newTestPool(), p.configure
		p.configure = func(cfg *Config) {
			configure(cfg)
			cfg.Account = memory.Open("jobs")
		}
		p.fail()
		p.subscribe(2)
		p.sendTo(0, 2048)
		rounds()
		if used, _ := memory.Usage(); used < 2048*matchCharge {
			t.Errorf("%d bytes are charged", used)
		}
		memory.Open("others").Add(testPoolBytes)
		for range 10 {
			p.sendTo(1, 100)
		}
		rounds()
		if list := p.service.matchesOf(t.Context(), p, "1", 0); len(list.offsets) != matchesMin {
			t.Errorf("%d matches are listed under pressure", len(list.offsets))
		}
		p.service.LeaderStop()
		if used, _ := memory.Usage(); used != testPoolBytes+p.machine.charged {
			t.Errorf("%d bytes are left after the term", used-testPoolBytes-p.machine.charged)
		}
	})
}
