package membership

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

// TestStaleNameHeals starts a member without addresses to join, so after its move it has to remember the other one.
func TestStaleNameHeals(t *testing.T) {
	addr := ports.For(t)
	host, port, _ := net.SplitHostPort(addr)
	stale := net.JoinHostPort("127.0.0.2", port)
	silent, err := net.ListenPacket("udp", stale)
	if err != nil {
		t.Skipf("no second loopback address: %v", err)
	}
	defer silent.Close()
	deaf, err := net.Listen("tcp", stale)
	if err != nil {
		t.Fatal(err)
	}
	defer deaf.Close()
	var answer atomic.Value
	answer.Store("127.0.0.2")
	m, err := New(t.Context(), Config{Meta: Meta{ID: 1, Incarnation: "one"}, BindAddr: addr, AdvertiseAddr: "one.test",
		Fast: true, OnConflict: func(err error) { t.Errorf("conflict: %v", err) },
		Resolver: func(context.Context, string) ([]net.IPAddr, error) {
			return []net.IPAddr{{IP: net.ParseIP(answer.Load().(string))}}, nil
		}})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	other := start(t, Meta{ID: 2})
	eventually(t, "the stale address is reported", func() bool {
		if m.lonely() {
			_ = other.joinOne(addr)
		}
		return m.AddressProblem() != nil
	})

	answer.Store(host)
	eventually(t, "the new address works", func() bool {
		seen, _ := other.Member(1)
		return seen.State == Alive && seen.GossipAddr == addr && m.name.confirmed() && !m.lonely()
	})
	if err := m.AddressProblem(); err != nil {
		t.Errorf("after the move: %v", err)
	}

	answer.Store("127.0.0.2") // another DNS server still has the old record
	later := time.Now().Add(3 * m.name.interval)
	eventually(t, "probes go on", func() bool { return m.name.acknowledged.Load().After(later) })
	if m.LocalAddr() != addr {
		t.Errorf("gave up a working address for %s", m.LocalAddr())
	}
	if err := m.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the member has left", func() bool { return other.alive() == "2" })
}
