package transport

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
)

func TestPriorityAppendsOvertakeABlockedDataConnection(t *testing.T) {
	var dials atomic.Int32
	var allowed atomic.Bool
	f, bulk, bulkFollower := pair(t, GroupOptions{}, func(c *Config) {
		c.MayPrioritize = allowed.Load
		dial := c.Dial
		c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := dial(ctx, network, addr)
			if err == nil && dials.Add(1) == 1 {
				return &stuckConn{Conn: nc, room: 4 << 10, closed: make(chan struct{})}, nil
			}
			return nc, err
		}
	})
	opts := GroupOptions{Priority: true}
	leader, follower := f.group(bulk.t, 2, opts), f.group(bulkFollower.t, 2, opts)
	follower.t.queued.force(follower.t.cfg.MaxQueuedBytes) // as if the other groups had used it up
	go func() {
		for rpc := range takeN(follower, 3) {
			rpc.Respond(success, nil)
		}
	}()
	appendOne := func() {
		if err := leader.AppendEntries("2", "2", entry(0, 100), &raft.AppendEntriesResponse{}); err != nil {
			t.Error(err)
		}
	}

	within(t, "an append beside older brokers", appendOne)
	conns := leader.t.peer("2").appendConns(nil)
	if len(conns) != 1 || conns[0].purpose != purposeData {
		t.Fatal("a connection that older brokers refuse")
	}

	allowed.Store(true)
	stuck := make(chan error, 1)
	go func() { stuck <- bulk.AppendEntries("2", "2", entry(0, 1<<20), &raft.AppendEntriesResponse{}) }()
	eventually(t, "the data connection is blocked", func() bool { return conns[0].out.held() >= 1<<20 })
	within(t, "an append with priority", appendOne)
	p, err := leader.AppendEntriesPipeline("2", "2")
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	within(t, "a pipelined append with priority", func() {
		future, err := p.AppendEntries(entry(1, 100), &raft.AppendEntriesResponse{})
		if err != nil || future.Error() != nil || !future.Response().Success {
			t.Errorf("the append failed: %v", err)
		}
	})
	if len(stuck) > 0 {
		t.Error("the large append ended first")
	}
	bulk.Close()
	<-stuck
}
