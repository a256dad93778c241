package server

import (
	"net"
	"testing"
	"time"
)

func TestARunOfEvictionsSparesAClientThatMakesProgress(t *testing.T) {
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(l, err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	must(client, err)
	defer client.Close()
	socket, err := l.Accept()
	must(socket, err)
	defer socket.Close()

	const allowed, steps = 40 * evictStep, 20
	b, began := NewBudget(1), time.Now().Add(-time.Hour)
	b.waiters.PushBack(&waiter{})
	b.evictions = evictionRun{count: 100, last: time.Now().Add(time.Hour)}
	b.shares.transfers.PushBack(&transfer{share: b, began: began, allowed: time.Hour})
	b.shares.transfers.PushBack(&transfer{share: b, conn: &Conn{Conn: socket}, began: began, allowed: allowed})
	for step := range steps {
		must(client.Write([]byte{0}))
		must(socket.Read([]byte{0}))
		if overdue := b.shares.ageTransfers(); len(overdue) > 0 {
			t.Fatalf("a client that sends is evicted at step %d", step)
		}
	}
	for range steps / 2 {
		if overdue := b.shares.ageTransfers(); len(overdue) > 0 {
			return
		}
	}
	t.Error("a client that has stopped keeps the whole time")
}
