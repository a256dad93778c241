package server

import (
	"net"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

var (
	greedy    = api.Principal{Type: "User", Name: "greedy"}
	colleague = api.Principal{Type: "User", Name: "colleague"}
	neighbor  = api.Principal{Type: "User", Name: tenancy.NewKey("other").Qualify("app")}
)

func TestOthersPassAUserAtItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(160)
		var evicted atomic.Bool
		defer b.ShareOf(greedy).Evict(closeFunc(func() { evicted.Store(true) }), time.Second)()
		defer b.ShareOf(neighbor).Evict(closeFunc(func() { t.Error("another tenant was evicted") }), time.Second)()
		held := map[api.Principal]int64{greedy: 140, colleague: 10, neighbor: 10}
		for _, who := range []api.Principal{greedy, colleague, neighbor} {
			if !b.ShareOf(who).TryAcquire(held[who]) {
				t.Fatalf("%s has to wait", who)
			}
			if who != neighbor {
				go func() {
					if b.ShareOf(who).Reserve(t.Context(), 1, 5*time.Second) == nil {
						t.Errorf("%s exceeded a share", who)
					}
				}()
				synctest.Wait()
			}
		}
		time.Sleep(6 * time.Second)
		for who, n := range held {
			b.ShareOf(who).Release(n)
		}
		if !evicted.Load() || b.ShareOf(colleague).used.Load() != 0 || !b.ShareOf(api.Anonymous).TryAcquire(160) {
			t.Errorf("evicted: %t; %d bytes are still held", evicted.Load(), b.used.Load())
		}
	})
}

// A connection keeps the share that it got at its login, however long it is idle.
func TestIdleConnectionStaysWithinItsShare(t *testing.T) {
	b := NewBudget(160)
	idle := b.ShareOf(greedy)
	for i := range 4 * idleSharesMax {
		if i%idleSharesMax == 0 {
			runtime.GC()
		}
		b.ShareOf(api.Principal{Type: "User", Name: strconv.Itoa(i)})
	}
	if !idle.TryAcquire(140) || b.ShareOf(greedy).TryAcquire(1) {
		t.Error("the user's connections have separate shares")
	}
	if n := len(b.shares.users) + len(b.shares.retired); n > 2*idleSharesMax {
		t.Errorf("%d shares are remembered", n)
	}
}

func TestSharesOfConnections(t *testing.T) {
	conns := NewConns(1024, nil)
	var open []*Conn
	fill := func(who api.Principal) int {
		for n := 0; ; n++ {
			nc, _ := net.Pipe()
			c := &Conn{Conn: nc, conns: conns}
			conns.slots <- struct{}{}
			if err := AdmitTenant(c, who); err != nil {
				_ = c.Close()
				return n
			}
			open = append(open, c)
		}
	}
	for range 2 {
		if got := [3]int{fill(greedy), fill(colleague), fill(neighbor)}; got != [3]int{896, 64, 56} {
			t.Errorf("admitted: %v", got)
		}
		for _, c := range open {
			_ = c.Close()
		}
	}
}

// TestListenersShareConnections: a user that fills every listener gets no more than its share of the broker.
func TestListenersShareConnections(t *testing.T) {
	var servers []*Server
	for range 15 {
		servers = append(servers, &Server{Conns: NewConns(1024, nil)})
	}
	usage := ShareConnections(servers, 2048, nil, hclog.NewNullLogger())
	var open []*Conn
	fill := func(who api.Principal) int {
		before := len(open)
		for _, s := range servers {
			for {
				nc, _ := net.Pipe()
				c := &Conn{Conn: nc, conns: s.Conns}
				s.Conns.slots <- struct{}{}
				if err := AdmitUser(c, who); err != nil {
					_ = c.Close()
					break
				}
				open = append(open, c)
			}
		}
		return len(open) - before
	}
	for range 2 {
		if got := [3]int{fill(greedy), fill(colleague), fill(neighbor)}; got != [3]int{1792, 128, 112} {
			t.Errorf("admitted: %v", got)
		}
		if used := usage().Used; used != int64(len(open))*memlimit.ConnectionBytes {
			t.Errorf("the gauge has %d bytes for %d connections", used, len(open))
		}
		for _, c := range open {
			_ = c.Close()
		}
		open = nil
	}
}

// certified is a connection whose client has shown a certificate.
type certified struct {
	net.Conn
	owner api.Principal
}

func (c certified) Session() (api.Session, error) { return api.Session{Principal: c.owner}, nil }
func (certified) Known()                          {}

// TestSilentCertificatesHaveShares: a connection counts for its certificate before it sends a request, and then for
// the user that logs in.
func TestSilentCertificatesHaveShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conns := NewConns(64, nil)
		var all []*Conn
		for range 64 {
			nc, _ := net.Pipe()
			c := &Conn{Conn: certified{nc, greedy}, conns: conns}
			conns.slots <- struct{}{}
			if _, err := c.handshake(); err != nil {
				t.Fatal(err)
			}
			all = append(all, c)
		}
		<-time.After(2 * refusalGrace)
		if conns.Len() != 56 {
			t.Errorf("%d of 64 silent connections are open", conns.Len())
		}
		if err := AdmitTenant(all[0], neighbor); err != nil {
			t.Fatal(err)
		}
		counts := &conns.shares.counts
		if counts.Total() != 56 || counts.OfTenant(tenancy.Of(neighbor.Name)) != 1 {
			t.Errorf("after another user's login, %d connections are counted", counts.Total())
		}
		for _, c := range all {
			_ = c.Close()
		}
		if counts.Total() != 0 {
			t.Errorf("%d closed connections are counted", counts.Total())
		}
	})
}
