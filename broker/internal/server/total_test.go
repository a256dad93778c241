package server

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// shortServer returns a server whose total has nothing to lend.
func shortServer() *Server {
	plan := memlimit.For(512 << 20)
	plan.Total = pool.NewTotal(plan.Budget)
	plan.Total.SetUncounted(plan.Budget, plan.Budget)
	return NewServer(Config{Name: "test", Plan: plan})
}

func TestSharesShrinkWithTheTotal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := shortServer()
		b := s.NewPool("responses", 16<<20)
		share, taken := b.ShareOf(greedy), 0
		if !share.TryAcquire(10 << 20) {
			t.Fatal("an empty pool refused a message above its minimum")
		}
		share.Release(10 << 20)
		for share.TryAcquire(256 << 10) {
			taken++
		}
		if taken != 14 || !b.ShareOf(neighbor).TryAcquire(256<<10) {
			t.Fatalf("one user took %d sixteenths of the minimum, or left nothing", taken)
		}
		time.AfterFunc(time.Second, func() {
			s.Plan.Total.SetUncounted(0, 0)
			s.Plan.Total.Refresh()
		})
		if err := share.Reserve(t.Context(), 8<<20, 2*time.Second); err != nil {
			t.Errorf("a waiter did not get the room that became free: %v", err)
		}
	})
}

func TestAnAccountDoesNotWaitForItself(t *testing.T) {
	a := Account{Budget: shortServer().NewPool("messages", 8<<20)}
	for mib := range 9 {
		if err := a.Reserve(t.Context(), 1<<20, time.Millisecond); (err == nil) != (mib < 8) {
			t.Errorf("with %d of 8 MiB held: %v", mib, err)
		}
	}
}

// pipes is a listener with so many waiting clients, which never read.
type pipes struct {
	net.Listener
	left int
}

type pipe struct {
	net.Conn
	remote *net.TCPAddr
}

func (p pipe) RemoteAddr() net.Addr { return p.remote }

func (p *pipes) Accept() (net.Conn, error) {
	if p.left == 0 {
		return nil, net.ErrClosed
	}
	p.left--
	nc, _ := net.Pipe()
	return pipe{nc, &net.TCPAddr{Port: p.left}}, nil
}

func TestConnectionsWithoutALoginDrawOnTheTotal(t *testing.T) {
	first, second := shortServer(), shortServer()
	first.Conns.SetLimit(1024, "first")
	second.Conns.SetLimit(1024, "second")
	ShareConnections([]*Server{first, second}, 2400, first.Plan.Total, hclog.NewNullLogger())
	connect := func(s *Server) int {
		l := s.Conns.Listener(&pipes{left: 500})
		for {
			if _, err := l.Accept(); err != nil {
				return s.Conns.Len()
			}
		}
	}
	if got := [2]int{connect(first), connect(second)}; got != [2]int{300, connectionsMin} {
		t.Errorf("the servers accepted %v", got)
	}
	first.Plan.Total.SetUncounted(0, 0)
	if got := connect(first); got != 800 {
		t.Errorf("with enough memory, the server has %d connections", got)
	}
}

func TestHoldersFindAClientThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := shortServer()
		nc, _ := s.Conns.Listener(&pipes{left: 1}).Accept()
		go func() { _ = WriteBuffers(nc, net.Buffers{make([]byte, 1000)}) }()
		time.Sleep(TransferTime(1000))
		h := s.Holders()[0]
		if !h.Stalled || h.Bytes != 1000+backlogBytes {
			t.Errorf("the client is described as %+v", h)
		}
		began := time.Now()
		h.Pause(time.Second)
		h.Disconnect()
		if _, err := nc.Read(make([]byte, 1)); err == nil || time.Since(began) != time.Second || s.Conns.Len() > 0 {
			t.Errorf("a read returned %v after %s, and %d connections are left", err, time.Since(began), s.Conns.Len())
		}
	})
}

func TestSmallTenantsConnectWhenTheTotalHasShrunk(t *testing.T) {
	var shares connShares
	fill := func(who api.Principal, affordable int64) (n int) {
		for ; ; n++ {
			h := pool.Holder[*Conn]{Tenant: tenancy.Of(who.Name), User: who.Name, Connection: new(Conn)}
			if whose := shares.take(h, 2730, affordable); whose != "" {
				return n
			}
		}
	}
	if got := [3]int{fill(greedy, 1600), fill(greedy, 1200), fill(neighbor, 1200)}; got != [3]int{1400, 0, 161} {
		t.Errorf("admitted: %v", got)
	}
}

func TestUnreadResponsesUseHalfOfTheFreeMemory(t *testing.T) {
	for _, free := range []int64{0, 200 << 20} {
		s := shortServer()
		s.Plan.Total.SetUncounted(s.Plan.Budget-free, 0)
		taken := int64(0)
		for s.Deliveries.budget.TryAcquire(1 << 20) {
			taken += 1 << 20
		}
		if want := max(free/2, 2<<20); taken != want {
			t.Errorf("responses take %d of %d free bytes, want %d", taken, free, want)
		}
	}
}
