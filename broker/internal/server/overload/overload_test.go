package overload

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
)

const mib = 1 << 20

// model is a broker with 512 MiB. Its measurement changes only with a collection.
type model struct {
	*Guard
	live            int64
	measured        Measurement
	open            map[*Client]bool
	paused, dropped map[string]int // by user
}

func newModel(base int64) *model {
	m := &model{live: base, open: map[*Client]bool{}, paused: map[string]int{}, dropped: map[string]int{}}
	plan := memlimit.For(512 * mib)
	plan.Total = pool.NewTotal(plan.Budget)
	m.Guard = New(Config{Plan: plan, Measure: func() Measurement { return m.measured }, Collect: m.collect,
		Logger: hclog.NewNullLogger(), Clients: func() (all []Client) {
			for c := range m.open {
				all = append(all, *c)
			}
			return all
		}})
	return m
}

func (m *model) collect() {
	m.measured = Measurement{LiveBytes: m.live, Collections: m.measured.Collections + 1}
}

// connect adds clients that each really hold so many bytes.
func (m *model) connect(count int, holds int64, like Client) {
	for range count {
		c := like
		c.Pause = func(time.Duration) { m.paused[c.User]++ }
		c.Disconnect = func() {
			delete(m.open, &c)
			m.dropped[c.User]++
			m.live -= holds
		}
		m.open[&c] = true
		m.live += holds
	}
	m.collect()
}

func (m *model) run(d time.Duration) {
	for range d / step {
		time.Sleep(step)
		m.step()
	}
}

func TestClientsArePausedBeforeTheyAreDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(30 * mib)
		m.connect(1, 2*mib, Client{User: "producer", Bytes: 2 * mib})
		m.connect(300, mib, Client{User: "devices", Bytes: mib, Stalled: true})
		m.run(patientRounds * round)
		if m.paused["devices"] == 0 || len(m.dropped) > 0 || m.Status().Level != Pausing {
			t.Fatalf("paused %v, disconnected %v: %+v", m.paused, m.dropped, m.Status())
		}
		m.run(10 * round)
		want := Status{Recent: true, UsedBytes: 290 * mib, Disconnects: 42, RecentDisconnects: 42}
		if m.Status() != want || m.paused["producer"]+m.dropped["producer"] > 0 {
			t.Errorf("paused %v, disconnected %v: %+v", m.paused, m.dropped, m.Status())
		}
		if got := m.cfg.Plan.Total.Division().Uncounted; got != m.live {
			t.Errorf("the total knows of %d uncounted bytes, of %d", got, m.live)
		}
		m.run(reportedFor)
		if m.Status().Recent {
			t.Error("the shortage is still reported")
		}
	})
}

func TestClientsAreNotDisconnectedAgainAndAgainForReplicas(t *testing.T) {
	for _, c := range []struct {
		replicas, holds int64
		count, want     int
		like            Client
	}{
		{replicas: 340 * mib, count: 500, holds: mib / 16, like: Client{User: "idle"}},
		{replicas: 340 * mib, count: 2, holds: 2 * mib, like: Client{User: "workers", Bytes: mib, Stalled: true}},
		{replicas: 360 * mib, count: 3, holds: 2 * mib, like: Client{User: "producers", Bytes: mib}, want: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(c.replicas)
			for range 20 {
				m.connect(c.count-len(m.open), c.holds, c.like)
				m.run(3 * round)
			}
			if got := m.dropped[c.like.User]; got != c.want {
				t.Errorf("%s: %d were disconnected, want %d", c.like.User, got, c.want)
			}
		})
	}
}

func TestReplicasThatFillTheBudgetDisconnectNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(340 * mib)
		m.connect(100, 0, Client{User: "consumers"})
		m.connect(1, 0, Client{User: "producer", Bytes: mib})
		m.run(time.Minute)
		if len(m.dropped) > 0 || m.paused["consumers"] > 0 || m.measured.Collections > 8 {
			t.Errorf("paused %v, disconnected %v, %d collections", m.paused, m.dropped, m.measured.Collections)
		}
	})
}

func TestStalledClientsGoBeforeALargerTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(60 * mib)
		m.connect(2000, 0, Client{User: "devices"})
		m.connect(50, 6*mib, Client{User: "readers", Bytes: 2 * mib, Stalled: true})
		m.run(5 * round)
		if m.Status().Level != Normal || m.dropped["devices"] > 0 {
			t.Errorf("disconnected %v: %+v", m.dropped, m.Status())
		}
	})
}

func TestFutileDisconnectionsEndUntilMemoryGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(360 * mib)
		for range 10 {
			m.connect(1, 0, Client{User: "producers", Bytes: mib})
			m.run(round)
		}
		m.connect(1, 10*mib, Client{User: "hoarder", Bytes: mib})
		before := m.dropped["producers"]
		m.run(round)
		if before != 1 || m.dropped["hoarder"] != 1 {
			t.Errorf("disconnected %d producers at first, and then %v", before, m.dropped)
		}
	})
}

func TestABurstDoesNotLimitState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(0)
		room := func(live int64) int64 {
			m.live = live
			m.collect()
			m.run(lastingAfter)
			return m.cfg.Plan.Total.StateRoom() / mib
		}
		if got := [3]int64{room(80 * mib), room(240 * mib), room(240 * mib)}; got != [3]int64{210, 210, 70} {
			t.Errorf("state had room for %v MiB", got)
		}
	})
}
