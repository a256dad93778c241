package mirroring

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const roundTrip = 80 * time.Millisecond

// wan delays TCP traffic by half of roundTrip in each direction. While it is down, it closes active connections.
type wan struct{ down atomic.Bool }

// forward returns an address that leads to backend.
func (w *wan) forward(t testing.TB, backend string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	var wg sync.WaitGroup
	t.Cleanup(func() { _ = l.Close(); wg.Wait() })
	ctx := t.Context()
	wg.Go(func() {
		for {
			front, err := l.Accept()
			if err != nil {
				return
			}
			back, err := net.Dial("tcp", backend)
			if err != nil {
				_ = front.Close()
				continue
			}
			context.AfterFunc(ctx, func() { _, _ = front.Close(), back.Close() })
			wg.Go(func() { w.carry(front, back) })
			wg.Go(func() { w.carry(back, front) })
		}
	})
	return l.Addr().String()
}

func (w *wan) carry(from, to net.Conn) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan chunk, 1024)
	go func() {
		defer close(inFlight)
		for buf := make([]byte, 64<<10); ; {
			n, err := from.Read(buf)
			if err != nil || w.down.Load() {
				return
			}
			inFlight <- chunk{bytes.Clone(buf[:n]), time.Now().Add(roundTrip / 2)}
		}
	}()
	for c := range inFlight {
		time.Sleep(time.Until(c.due))
		_, _ = to.Write(c.data) // the other direction notices a closed connection
	}
	_ = to.Close()
}
