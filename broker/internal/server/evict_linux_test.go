package server

import (
	"io"
	"net"
	"testing"
	"time"
)

// runTransfer is a transfer on a real socket in a run of evictions. It may stand still for 5 steps, and take 40.
type runTransfer struct {
	t              *testing.T
	client, socket net.Conn
	shares         *budgetShares
}

func newRunTransfer(t *testing.T) *runTransfer {
	r := &runTransfer{t: t}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	r.must(l, err)
	defer l.Close()
	r.client, err = net.Dial("tcp", l.Addr().String())
	r.must(r.client, err)
	t.Cleanup(func() { _ = r.client.Close() })
	r.socket, err = l.Accept()
	r.must(r.socket, err)
	t.Cleanup(func() { _ = r.socket.Close() })

	b, began := NewBudget(1), time.Now().Add(-time.Hour)
	b.waiters.PushBack(&waiter{})
	b.evictions = evictionRun{count: 100, last: time.Now().Add(time.Hour)}
	b.shares.transfers.PushBack(&transfer{share: b, began: began, allowed: time.Hour})
	b.shares.transfers.PushBack(&transfer{share: b, conn: &Conn{Conn: r.socket}, began: began, allowed: 40 * evictStep})
	r.shares = b.shares
	return r
}

func (r *runTransfer) must(_ any, err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// leaveUnread has the client send n bytes that the broker does not read.
func (r *runTransfer) leaveUnread(n int) {
	r.must(r.client.Write(make([]byte, 1+n)))
	r.must(r.socket.Read([]byte{0})) // the bytes arrive in one packet
}

func (r *runTransfer) overdueWithin(steps int) bool {
	for range steps {
		if overdue := r.shares.ageTransfers(); len(overdue) > 0 {
			return true
		}
	}
	return false
}

func TestARunOfEvictionsSparesAClientThatMakesProgress(t *testing.T) {
	r := newRunTransfer(t)
	for step := range 20 {
		r.leaveUnread(0)
		if r.overdueWithin(1) {
			t.Fatalf("a client that sends is evicted at step %d", step)
		}
	}
	if !r.overdueWithin(10) {
		t.Error("a client that has stopped keeps the whole time")
	}
}

func TestARunOfEvictionsSparesAClientThatWaitsForTheBroker(t *testing.T) {
	const n = 2 * SmallRequest
	r := newRunTransfer(t)
	r.leaveUnread(n)
	if r.overdueWithin(20) {
		t.Fatal("a client is evicted because the broker does not read")
	}
	r.must(io.ReadFull(r.socket, make([]byte, n)))
	if !r.overdueWithin(10) {
		t.Error("a client that has stopped keeps the whole time")
	}
}

func TestUnreadInputKeepsNoTransferForLonger(t *testing.T) {
	for _, c := range []struct{ unread, steps int }{{300, 10}, {2 * SmallRequest, 40}} {
		r := newRunTransfer(t)
		r.leaveUnread(c.unread)
		if !r.overdueWithin(c.steps) {
			t.Errorf("a transfer with %d unread bytes has more than %d steps", c.unread, c.steps)
		}
	}
}
