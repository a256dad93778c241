package preauth

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
)

// client is a connection in memory. A login of 0 never completes.
type client struct {
	net.Conn
	host             byte
	speaks           bool
	login            time.Duration
	served           atomic.Bool
	loggedIn, closed atomic.Bool
}

func (c *client) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, c.host)} }

func (c *client) Close() error {
	c.closed.Store(true)
	return nil
}

// backlog is a listen queue in memory.
type backlog chan net.Conn

func (b backlog) Addr() net.Addr { return &net.TCPAddr{} }

func (b backlog) Close() error {
	close(b)
	return nil
}

func (b backlog) Accept() (net.Conn, error) {
	if conn, ok := <-b; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (b backlog) connect(n int, host byte, speaks bool, login time.Duration) (clients []*client) {
	for range n {
		c := &client{host: host, speaks: speaks, login: login}
		clients = append(clients, c)
		b <- c
	}
	synctest.Wait()
	return clients
}

// serve runs a Port until the test ends, and checks its limits at each connection.
func serve(t *testing.T, warning *pool.Warning) (backlog, *Port) {
	queue := make(backlog, 20_000)
	p := NewPort(queue, warning)
	t.Cleanup(func() { _ = p.Close() })
	go func() {
		for {
			slot, err := p.Accept()
			if err != nil {
				return
			}
			if served, waiting := p.Usage(); served > ConnsPerPort || waiting > WaitingPerPort {
				t.Errorf("%d connections are served, and %d wait", served, waiting)
			}
			c := slot.Conn.(*client)
			c.served.Store(true)
			if c.speaks {
				slot.Spoke()
			}
			if c.login > 0 {
				time.AfterFunc(c.login, func() {
					c.loggedIn.Store(!c.closed.Load())
					slot.Leave()
				})
			}
		}
	}()
	return queue, p
}

// pass advances the virtual clock.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func count(clients []*client) (open, loggedIn, closed int) {
	for _, c := range clients {
		switch {
		case c.closed.Load():
			closed++
		case c.loggedIn.Load():
			loggedIn++
		case c.served.Load():
			open++
		}
	}
	return open, loggedIn, closed
}

func TestLimitAppliesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		queue, p := serve(t, pool.NewWarning(hclog.New(&hclog.LoggerOptions{Output: &log}), "port"))
		clients := queue.connect(400, 1, false, 0)
		if open, _, closed := count(clients); open != ConnsPerPort || closed != 0 {
			t.Errorf("at first, %d are served and %d are closed", open, closed)
		}
		pass(Grace)
		if open, _, closed := count(clients); open != ConnsPerPort || closed != 150 || !clients[0].closed.Load() {
			t.Errorf("after the grace, %d are served and %d are closed", open, closed)
		}
		if n := strings.Count(log.String(), "pool=port"); n != 1 {
			t.Errorf("%d warnings", n)
		}
		if served, waiting := p.Usage(); served != ConnsPerPort || waiting != 0 {
			t.Errorf("%d have a slot, and %d wait", served, waiting)
		}
	})
}

func TestReconnectStormLosesNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue, _ := serve(t, nil)
		clients := queue.connect(20*ConnsPerPort, 1, true, Grace*3/4)
		pass(20 * Grace * 3 / 4)
		if _, loggedIn, closed := count(clients); loggedIn != len(clients) {
			t.Errorf("%d have logged in, and %d were closed", loggedIn, closed)
		}
	})
}

func TestFloodLetsOthersIn(t *testing.T) {
	for name, c := range map[string]struct {
		flood  int
		speaks bool
		host   byte // of the honest client; the flood has 1
	}{
		"handshakes from another address": {10_000, true, 2},
		"silence from the same address":   {ConnsPerPort + WaitingPerPort - 1, false, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				queue, _ := serve(t, nil)
				queue.connect(c.flood, 1, c.speaks, 0)
				honest := queue.connect(1, c.host, true, Grace/2)
				pass(3 * Grace)
				if _, loggedIn, closed := count(honest); loggedIn != 1 {
					t.Errorf("the honest client has not logged in; closed: %d", closed)
				}
			})
		})
	}
}

// Healthy clients get through the last free slot, which must not make the port wait longer for the stalled ones.
func TestLoginsDoNotProtectStalledHandshakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue, _ := serve(t, nil)
		stalled := queue.connect(ConnsPerPort-1, 1, true, 0)
		honest := queue.connect(ConnsPerPort, 2, true, Grace/10)
		pass(Grace * 3 / 2)
		if _, _, closed := count(stalled); closed == 0 {
			t.Error("no stalled connection was closed")
		}
		if _, loggedIn, _ := count(honest); loggedIn != len(honest) {
			t.Errorf("%d honest clients have logged in", loggedIn)
		}
	})
}

func TestCloseEndsWaitingConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clients []*client
		t.Cleanup(func() { // runs after the Port's Close
			if open, _, closed := count(clients); open != ConnsPerPort || closed != 10 {
				t.Errorf("%d are served and %d are closed", open, closed)
			}
		})
		queue, _ := serve(t, nil)
		clients = queue.connect(ConnsPerPort+10, 1, false, 0)
	})
}
