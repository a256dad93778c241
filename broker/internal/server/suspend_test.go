package server

import (
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// queuedListener accepts what is sent to it.
type queuedListener chan net.Conn

func (l queuedListener) Accept() (net.Conn, error) {
	c, open := <-l
	if !open {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (l queuedListener) Close() error {
	close(l)
	return nil
}

func (queuedListener) Addr() net.Addr { return &net.TCPAddr{Port: 9092} }

func TestSuspendable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second, taken := make(queuedListener), make(queuedListener, 1), errors.New("the port is taken")
		var attempts atomic.Int32
		l := NewSuspendable(first, func(addr string) (net.Listener, error) {
			attempt := attempts.Add(1)
			if attempt == 1 || addr != ":9092" {
				return nil, taken
			}
			return second, nil
		})
		// expect checks that Accept waits until an event, and what it returns then.
		expect := func(want error, event func()) {
			t.Helper()
			result := make(chan error, 1)
			go func() {
				_, err := l.Accept()
				result <- err
			}()
			synctest.Wait()
			if len(result) > 0 {
				t.Fatalf("Accept did not wait: %v", <-result)
			}
			event()
			if err := <-result; !errors.Is(err, want) {
				t.Fatalf("Accept returned %v, want %v", err, want)
			}
		}
		expect(taken, func() {
			l.Suspend(true)
			<-first // it is closed
			synctest.Wait()
			if attempts.Load() > 0 {
				t.Error("the port was opened while the listener was suspended")
			}
			l.Suspend(false)
		})
		expect(nil, func() { second <- &net.TCPConn{} })
		l.Suspend(true)
		expect(net.ErrClosed, func() { _ = l.Close() })
	})
}
