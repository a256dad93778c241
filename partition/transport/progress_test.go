package transport

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// faultyLink connects broker 1 to broker 2 in memory. Its faults spare the control connection.
type faultyLink struct {
	from, to         *Transport
	leader, follower *Group

	dials          atomic.Int64
	forgotten      atomic.Int64 // the connections up to this number carry nothing
	dropsLarge     atomic.Bool  // a connection carries nothing from its first large write on
	bytesPerSecond atomic.Int64 // 0: no limit
	old            bool         // the handshakes choose the version before probes
}

type faultyConn struct {
	net.Conn
	link          *faultyLink
	number        int64 // 0 for control
	greeted, lost bool
}

func (c *faultyConn) Write(b []byte) (int, error) {
	if !c.greeted {
		c.greeted = true
		h, _ := decodeHello(b[len(magic)+2:])
		if h.purpose != purposeControl {
			c.number = c.link.dials.Add(1)
		}
		if c.link.old {
			h.max = migratedVersion
		}
		b = h.encode()
	}
	if c.number == 0 {
		return c.Conn.Write(b)
	}
	c.lost = c.lost || c.number <= c.link.forgotten.Load() || len(b) > 1500 && c.link.dropsLarge.Load()
	for rest := b; len(rest) > 0 && !c.lost; {
		n, err := c.Conn.Write(rest[:min(len(rest), 4096)])
		if err != nil {
			return 0, err
		}
		rest = rest[n:]
		c.pace(n)
	}
	return len(b), nil
}

func (c *faultyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 4096)])
	c.pace(n)
	return n, err
}

func (c *faultyConn) pace(bytes int) {
	if rate := c.link.bytesPerSecond.Load(); rate > 0 && c.number > 0 {
		time.Sleep(time.Duration(bytes) * time.Second / time.Duration(rate))
	}
}

// emptyPools drops the pooled requests, whose channels must not enter or leave a synctest bubble.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// onFaultyLink runs a test with the default timeouts, on a fake clock.
func onFaultyLink(t *testing.T, name string, test func(*testing.T, *faultyLink)) {
	t.Run(name, func(t *testing.T) {
		emptyPools()
		defer emptyPools()
		synctest.Test(t, func(t *testing.T) {
			l, f := &faultyLink{}, newFleet(t)
			start := func(id raft.ServerAddress, peer **Transport) *Transport {
				tr, err := New(Config{Local: id, Listener: make(pipeListener),
					Resolve: func(raft.ServerAddress) (string, error) { return "", nil },
					Dial: func(context.Context, string, string) (net.Conn, error) {
						near, far := net.Pipe()
						(*peer).accepted(far)
						return &faultyConn{Conn: near, link: l}, nil
					}})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { tr.Close() })
				return tr
			}
			l.from, l.to = start("1", &l.to), start("2", &l.from)
			l.leader, l.follower = f.group(l.from, 1, GroupOptions{}), f.group(l.to, 1, GroupOptions{})
			test(t, l)
		})
	})
}

// answerAfter connects the brokers, and makes broker 2 answer appends and echo calls after a delay.
func (l *faultyLink) answerAfter(delay time.Duration) {
	serve(l.follower, func(rpc raft.RPC) {
		time.Sleep(delay)
		agree(rpc)
	})
	l.to.Handle(1, func(_ context.Context, _ raft.ServerAddress, b []byte) ([]byte, error) {
		time.Sleep(delay)
		return b, nil
	})
	l.from.Contact("2")
	time.Sleep(2 * time.Second)
}

func (l *faultyLink) call(size int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	_, err := l.from.Call(ctx, "2", 1, make([]byte, size))
	return err
}

func (l *faultyLink) append(size int) error {
	return l.leader.AppendEntries("2", "2", entry(1, size), &raft.AppendEntriesResponse{})
}

var linkRequests = map[string]func(*faultyLink, int) error{"call": (*faultyLink).call, "append": (*faultyLink).append}

// expect checks the result of a request, and the state of the link after it.
func (l *faultyLink) expect(t *testing.T, got, want error, stalled bool) {
	t.Helper()
	synctest.Wait()
	c := l.from.Contact("2")
	if !errors.Is(got, want) || c.Stalled != stalled || !c.Outbound || !c.Inbound {
		t.Fatalf("got error %v and %+v, want error %v and Stalled:%t", got, c, want, stalled)
	}
}

func TestStalledConnectionIsDialledAgain(t *testing.T) {
	for name, request := range linkRequests {
		onFaultyLink(t, name, func(t *testing.T, l *faultyLink) {
			l.answerAfter(0)
			for range 3 {
				l.expect(t, request(l, 1), nil, false)
				time.Sleep(l.from.stallAfter())
				l.expect(t, request(l, 1), nil, false)
				l.forgotten.Store(l.dials.Load())
				began := time.Now()
				l.expect(t, request(l, 1), errStalled, false)
				if took := time.Since(began); took > 5*time.Second {
					t.Errorf("the request waited for %v", took)
				}
			}
		})
	}
	onFaultyLink(t, "during a long poll", func(t *testing.T, l *faultyLink) {
		l.answerAfter(time.Minute)
		time.AfterFunc(20*time.Second, func() { l.forgotten.Store(1) })
		l.expect(t, l.call(1), errStalled, false)
	})
}

func TestLinkStallsIfDiallingDoesNotHelp(t *testing.T) {
	for name, request := range linkRequests {
		onFaultyLink(t, name+" of large packets", func(t *testing.T, l *faultyLink) {
			l.answerAfter(0)
			l.dropsLarge.Store(true)
			l.expect(t, request(l, 5000), errStalled, false)
			l.expect(t, request(l, 1), nil, false)
			l.expect(t, request(l, 5000), errStalled, true)
			l.dropsLarge.Store(false)
			l.expect(t, request(l, 5000), nil, true)
			time.Sleep(l.from.stallAfter())
			l.expect(t, request(l, 5000), nil, false)
		})
		onFaultyLink(t, name+" without new connections", func(t *testing.T, l *faultyLink) {
			l.answerAfter(0)
			l.forgotten.Store(1000)
			l.expect(t, request(l, 1), ErrUnreachable, false)
			time.Sleep(dialBackoffMax)
			l.expect(t, request(l, 1), ErrUnreachable, true)
			l.forgotten.Store(0)
			eventually(t, "recovery without a request", func() bool { return !l.from.Contact("2").Stalled })
		})
	}
}

func TestConnectionThatMakesProgressStays(t *testing.T) {
	for name, c := range map[string]struct {
		request        string
		delay          time.Duration
		size           int
		bytesPerSecond int64
		old            bool
	}{
		"a long poll":                     {request: "call", delay: time.Minute},
		"a long poll of an older release": {request: "call", delay: time.Minute, old: true},
		"a slow disk":                     {request: "append", delay: 9 * time.Second},
		"a large append":                  {request: "append", size: 16 << 20, bytesPerSecond: slowestLink},
		"an append at 1 Mbit/s":           {request: "append", size: 1 << 20, bytesPerSecond: 125_000},
		"a call and reply at 1 Mbit/s":    {request: "call", size: 1 << 20, bytesPerSecond: 125_000},
	} {
		onFaultyLink(t, name, func(t *testing.T, l *faultyLink) {
			l.old = c.old
			l.bytesPerSecond.Store(c.bytesPerSecond)
			l.answerAfter(c.delay)
			time.AfterFunc(7*time.Second, func() {
				backlog := l.from.Contact("2").Backlog
				if (backlog > time.Second) != (c.bytesPerSecond > 0) {
					t.Errorf("the backlog is %v", backlog)
				}
			})
			l.expect(t, linkRequests[c.request](l, c.size), nil, false)
			if n := l.dials.Load(); n != 1 {
				t.Errorf("%d connections were made", n)
			}
		})
	}
	onFaultyLink(t, "a reader that waits for its log", func(t *testing.T, l *faultyLink) {
		l.follower.opts.Start = func() (index, term uint64) {
			time.Sleep(9 * time.Second)
			return 0, 0
		}
		l.answerAfter(0)
		l.expect(t, l.append(1), nil, false)
	})
}
