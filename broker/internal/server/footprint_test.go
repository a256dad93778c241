package server

import (
	"io"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/server/overload"
)

// connectPipe returns both ends of a new connection.
func connectPipe(t *testing.T, s *Server) (*Conn, net.Conn) {
	nc, err := s.Conns.Listener(&pipes{left: 1}).Accept()
	if err != nil {
		t.Fatal(err)
	}
	ours, client := net.Pipe()
	c := nc.(*Conn)
	c.Conn = ours
	t.Cleanup(func() { _ = c.Close() })
	return c, client
}

func measureHeap() overload.Measurement {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return overload.Measurement{LiveBytes: int64(m.HeapAlloc), Collections: uint64(m.NumGC)}
}

// The guard measures the real heap, which fills with responses that no pool counts.
func TestTheGuardFreesTheHeapAndSparesTheInnocent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := shortServer()
		var innocent []*Conn
		for range 100 {
			c, _ := connectPipe(t, s)
			innocent = append(innocent, c)
		}
		publisher, client := connectPipe(t, s)
		innocent = append(innocent, publisher)
		go func() { _, _ = io.Copy(io.Discard, publisher) }()
		for range 3600 { // an hour of messages that get no answer
			_, _ = client.Write(make([]byte, 4000))
			time.Sleep(time.Second)
		}

		plan := s.Plan
		plan.Budget = measureHeap().LiveBytes + 8<<20
		plan.Critical = plan.Budget + 16<<20 // the guard thus wants to free more than all responses take
		const stalled = 20
		for range stalled {
			c, _ := connectPipe(t, s)
			go func() { _, _ = c.Write(make([]byte, 2<<20)) }()
		}
		synctest.Wait()
		guard := overload.New(overload.Config{Plan: plan, Measure: measureHeap, Collect: runtime.GC, Clients: s.Holders,
			Logger: hclog.NewNullLogger()})
		go guard.Run(t.Context())
		time.Sleep(time.Second)
		if got := guard.Status(); got.Level != overload.Normal || got.Disconnects != stalled {
			t.Errorf("with a budget of %d, the guard reports %+v", plan.Budget, got)
		}
		for i, c := range innocent {
			if c.closed.Load() || c.footprint.pausedUntil.Load() != 0 {
				t.Fatalf("innocent client %d was paused or disconnected", i)
			}
		}
	})
}
