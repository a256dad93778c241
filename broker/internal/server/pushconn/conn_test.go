package pushconn

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

var errShutdown, errTask = errors.New("shutdown"), errors.New("task failed")

// onePipe is a listener with one connection.
type onePipe struct {
	net.Listener
	conns chan net.Conn
	once  sync.Once
}

func (p *onePipe) Accept() (net.Conn, error) {
	if nc, ok := <-p.conns; ok {
		return nc, nil
	}
	return nil, net.ErrClosed
}

func (p *onePipe) Close() error {
	p.once.Do(func() { close(p.conns) })
	return nil
}

// simulate runs test as the reader of a connection, on a simulated clock. peer is the client's end.
func simulate(t *testing.T, test func(t *testing.T, c *Conn, peer net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		ours, peer := net.Pipe()
		l, done := &onePipe{conns: make(chan net.Conn, 1)}, make(chan struct{})
		l.conns <- ours
		s := server.NewServer(server.Config{Memory: server.NewBudget(1 << 20)})
		s.HandleTCP(func(nc *server.Client) {
			defer close(done)
			c := New(s, nc, Options{ErrShutdown: errShutdown})
			test(t, c, peer)
			_ = c.End(io.EOF)
		})
		go func() { _ = s.Serve("TEST", l) }()
		<-done
		s.Stop(context.Background())
		if !s.Memory.TryAcquire(1 << 20) {
			t.Error("the connection has kept memory")
		}
	})
}

// expectRead checks how and when the next Read ends.
func expectRead(t *testing.T, c *Conn, want error, after time.Duration) {
	t.Helper()
	began := time.Now()
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, want) || time.Since(began) != after {
		t.Errorf("got %v after %s, want %v after %s", err, time.Since(began), want, after)
	}
}

func TestInputDoesNotExtendTheLoginDeadline(t *testing.T) {
	simulate(t, func(t *testing.T, c *Conn, peer net.Conn) {
		c.SetSilence(time.Hour)
		time.AfterFunc(time.Second, func() { _, _ = peer.Write([]byte{0}) })
		expectRead(t, c, nil, time.Second)
		expectRead(t, c, os.ErrDeadlineExceeded, server.LoginTimeout-time.Second)
	})
}

func TestOnlyWaitingCountsAsSilence(t *testing.T) {
	simulate(t, func(t *testing.T, c *Conn, _ net.Conn) {
		c.LiftDeadline()
		c.SetSilence(10 * time.Second)
		time.AfterFunc(4*time.Second, func() { c.Later(func() error { return c.Pause(time.Minute) }) })
		expectRead(t, c, os.ErrDeadlineExceeded, time.Minute+10*time.Second)
	})
}

// pausedStream imitates a process that is stopped during its first read, and whose timer then fires first.
type pausedStream struct {
	net.Conn
	pause time.Duration
}

func (s *pausedStream) Read(b []byte) (int, error) {
	<-time.After(s.pause)
	s.pause = 0
	return s.Conn.Read(b)
}

func TestAPauseOfTheBrokerIsNotTheClientsSilence(t *testing.T) {
	simulate(t, func(t *testing.T, c *Conn, peer net.Conn) {
		stream := &pausedStream{c.opts.Stream, time.Minute}
		c.opts.Stream = stream
		c.LiftDeadline()
		c.SetSilence(10 * time.Second)
		time.AfterFunc(time.Second, func() { _, _ = peer.Write([]byte{0}) })
		expectRead(t, c, nil, time.Minute)
		stream.pause = time.Minute
		expectRead(t, c, os.ErrDeadlineExceeded, time.Minute+lastChance)
	})
}

func TestTasksRunInOrderUntilOneFails(t *testing.T) {
	simulate(t, func(t *testing.T, c *Conn, _ net.Conn) {
		var ran []int
		for i, err := range []error{nil, errTask, nil} {
			c.Later(func() error {
				ran = append(ran, i)
				return err
			})
		}
		expectRead(t, c, errTask, 0)
		c.Abort(errShutdown)
		if cause := c.End(io.EOF); !errors.Is(cause, errTask) || !slices.Equal(ran, []int{0, 1}) {
			t.Errorf("the cause is %v, and the tasks %v have run", cause, ran)
		}
	})
}

func TestShutdownEndsAReadButNotTheLastOne(t *testing.T) {
	simulate(t, func(t *testing.T, c *Conn, peer net.Conn) {
		time.AfterFunc(time.Second, func() { c.server.Stop(context.Background()) })
		expectRead(t, c, errShutdown, time.Second)
		synctest.Wait()
		c.Interrupt()
		c.ReadFor(CloseTimeout)
		go func() { _, _ = peer.Write([]byte{0}) }()
		if n, err := c.ReadOnce(make([]byte, 1)); n != 1 {
			t.Errorf("the last read: %v", err)
		}
	})
}

func TestWriterOutlastsAStalledClient(t *testing.T) {
	simulate(t, func(t *testing.T, c *Conn, _ net.Conn) {
		c.LiftDeadline()
		beats := 0
		c.SetHeartbeat(time.Second, func() { beats++ })
		c.StartWriter(func() bool {
			c.Send([]byte{0})
			return beats == 5
		})
		expectRead(t, c, os.ErrDeadlineExceeded, time.Second+server.StallTimeout+CloseTimeout)
		c.WaitForWriter()
		if !c.WritesFailed() || beats != 5 {
			t.Errorf("writes have failed: %t; %d heartbeats", c.WritesFailed(), beats)
		}
	})
}

func TestHoldHasALimit(t *testing.T) {
	simulate(t, func(t *testing.T, c *Conn, _ net.Conn) {
		if first, second := c.Hold(1<<20), c.Hold(1); first != nil || !errors.Is(second, LimitError(1<<20)) {
			t.Errorf("got %v and %v", first, second)
		}
	})
}

func TestABusyClientHasTheTimeOfItsHeartbeats(t *testing.T) {
	simulate(t, func(t *testing.T, c *Conn, _ net.Conn) {
		c.server.Plan.Limit = 1 << 30
		c.SetSession(api.Session{Principal: api.Anonymous})
		for silence, want := range map[time.Duration]time.Duration{0: server.IdleTimeout, time.Hour: time.Hour} {
			c.SetSilence(silence)
			c.setWriteDeadline()
			began := time.Now()
			if _, err := c.opts.Stream.Write([]byte{0}); err == nil || time.Since(began) != want {
				t.Errorf("a write ended after %s, want %s: %v", time.Since(began), want, err)
			}
		}
	})
}

func TestDisconnectionEndsTheRequestUnderWay(t *testing.T) {
	simulate(t, func(t *testing.T, c *Conn, _ net.Conn) {
		began := time.Now()
		time.AfterFunc(time.Second, c.server.CloseAll)
		server.Pause(c.Context(), time.Minute)
		if cause := context.Cause(c.Context()); !errors.Is(cause, net.ErrClosed) || time.Since(began) != time.Second {
			t.Errorf("the request ended with %v after %s, want the disconnection after 1s", cause, time.Since(began))
		}
	})
}
