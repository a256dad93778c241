package transport

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// pipeListener hands out the other ends of pipes, which hold nothing: who writes waits until somebody reads.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	nc, ok := <-l
	if !ok {
		return nil, net.ErrClosed
	}
	return nc, nil
}

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// TestRepliesThatNobodyReads: a peer that sends requests, and does not read the replies, does not fill the memory.
func TestRepliesThatNobodyReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := make(pipeListener)
		tr, err := New(Config{Local: "2", Listener: l, Resolve: newFleet(t).resolve})
		if err != nil {
			t.Fatal(err)
		}
		nc, end := net.Pipe()
		l <- end
		if _, err := nc.Write(hello{min: 1, max: 1, purpose: purposeCall, from: "1", to: "2"}.encode()); err != nil {
			t.Fatal(err)
		}
		if _, err := readGreeting(nc); err != nil {
			t.Fatal(err)
		}
		var sent atomic.Int64
		go func() {
			request := flatten(emptyFrame(header{kind: kindCall, code: 99})) // there is no such method
			for range 3 * sendFrames {
				if _, err := nc.Write(request); err != nil {
					return
				}
				sent.Add(1)
			}
		}()
		synctest.Wait()
		if n := sent.Load(); n < sendFrames || n > 2*sendFrames {
			t.Errorf("%d requests were taken, and the queue has room for %d replies", n, sendFrames)
		}
		go func() { _, _ = io.Copy(io.Discard, nc) }()
		synctest.Wait()
		if n := sent.Load(); n != 3*sendFrames {
			t.Errorf("%d requests were taken once the replies were read", n)
		}
		nc.Close()
		if err := tr.Close(); err != nil {
			t.Error(err)
		}
	})
}

// slowConn takes longer for what is large than the timeouts of TestSlowLink.
type slowConn struct {
	net.Conn
	begin <-chan struct{} // of a large write
}

func (c slowConn) Write(b []byte) (int, error) {
	if len(b) >= 1<<20 {
		<-c.begin
		time.Sleep(500 * time.Millisecond)
	} else {
		_ = c.SetWriteDeadline(time.Time{}) // a busy machine may miss that of a small write
	}
	return c.Conn.Write(b)
}

// TestSlowLink: an entry that takes longer than any timeout on its way is replicated all the same, and so is one that
// waits behind it.
func TestSlowLink(t *testing.T) {
	queued, begin := context.WithCancel(t.Context())
	defer begin()
	_, leader, follower := pair(t, GroupOptions{}, func(c *Config) {
		c.AppendTimeout, c.WriteTimeout = 200*time.Millisecond, 200*time.Millisecond
		dial := c.Dial
		c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := dial(ctx, network, addr)
			return slowConn{nc, queued.Done()}, err
		}
	})
	serve(follower, agree)
	done := make(chan error)
	send := func(prev uint64, size int) {
		done <- leader.AppendEntries("2", "2", entry(prev, size), &raft.AppendEntriesResponse{})
	}
	const large = 60 << 20
	go send(0, large)
	c, err := leader.t.connTo("2", purposeData, nil)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the large entry is on its way", func() bool { return c.out.held() > large })
	go send(1, 1)
	eventually(t, "the small entry waits behind it", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.pending) == 2
	})
	begin()
	for range 2 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}
