package server

import (
	"io"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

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

type response [2 << 20]byte

// responses finds out which responses the garbage collector has left. The size of the whole heap would not tell,
// because the servers of earlier tests release their memory at any time.
type responses struct {
	made        []weak.Pointer[response]
	collections uint64
}

func (r *responses) add() []byte {
	made := new(response)
	r.made = append(r.made, weak.Make(made))
	return made[:]
}

func (r *responses) measure() overload.Measurement {
	runtime.GC()
	r.collections++
	m := overload.Measurement{Collections: r.collections}
	for _, made := range r.made {
		if live := made.Value(); live != nil {
			m.LiveBytes += int64(len(live))
		}
	}
	return m
}

// The heap fills with responses that no pool counts.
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
		plan.Budget = 8 << 20
		plan.Critical = plan.Budget + 16<<20 // the guard thus wants to free more than all responses take
		const stalled = 20
		var heap responses
		for range stalled {
			c, _ := connectPipe(t, s)
			go c.Write(heap.add())
		}
		synctest.Wait()
		guard := overload.New(overload.Config{Plan: plan, Measure: heap.measure, Collect: runtime.GC, Clients: s.Holders,
			Logger: hclog.NewNullLogger()})
		go guard.Run(t.Context())
		time.Sleep(time.Second)
		if got := guard.Status(); got.Level != overload.Normal || got.Disconnects != stalled || got.UsedBytes != 0 {
			t.Errorf("the guard reports %+v", got)
		}
		for i, c := range innocent {
			if c.closed.Load() || c.footprint.pausedUntil.Load() != 0 {
				t.Fatalf("innocent client %d was paused or disconnected", i)
			}
		}
	})
}
