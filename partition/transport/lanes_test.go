package transport

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func withLanes(n int) func(*Config) {
	return func(c *Config) { c.DataConnections, c.DialTimeout, c.SilentAfter = n, patience, unwaited }
}

func dataConns(tr *Transport, peer raft.ServerAddress) []*conn {
	return slices.DeleteFunc(tr.conns(peer), func(c *conn) bool { return !c.purpose.data() })
}

func groupOnLane(lane, lanes int) (id GroupID) {
	for laneOf(id, lanes) != lane {
		id++
	}
	return id
}

// replicateInOrder pipelines appends of one group, and checks the order in which the follower gets them.
func replicateInOrder(t *testing.T, leader, follower *Group) {
	const appends = 10
	leader.carries("2", entry(0, 1))
	p, err := leader.AppendEntriesPipeline("2", "2")
	if err != nil {
		t.Error(err)
		return
	}
	defer p.Close()
	for i := range uint64(appends) {
		if _, err := p.AppendEntries(entry(i, 1000), &raft.AppendEntriesResponse{}); err != nil {
			t.Error(err)
			return
		}
	}
	for i := range uint64(appends) {
		rpc := <-follower.Consumer()
		if got := rpc.Command.(*raft.AppendEntriesRequest).PrevLogEntry; got != i {
			t.Errorf("group %d: append %d arrived in place of %d", leader.id, got, i)
		}
		rpc.Respond(success, nil)
		if err := (<-p.Consumer()).Error(); err != nil {
			t.Error(err)
		}
	}
}

func TestLanesAreThoseThatBothSidesWant(t *testing.T) {
	for _, c := range []struct{ leader, follower, want int }{{4, 4, 4}, {8, 3, 3}, {2, 8, 2}, {8, 0, 1}, {99, 99, 16}} {
		f := newFleet(t)
		a, b := f.start("1", withLanes(c.leader)), f.start("2", withLanes(c.follower))
		var wg sync.WaitGroup
		for id := range GroupID(100) {
			leader, follower := f.group(a, id, GroupOptions{}), f.group(b, id, GroupOptions{})
			wg.Go(func() { replicateInOrder(t, leader, follower) })
		}
		within(t, "the appends", wg.Wait)
		if out, in := len(dataConns(a, "2")), len(dataConns(b, "1")); out != c.want || in != c.want {
			t.Errorf("%+v: %d lanes dialled, %d accepted", c, out, in)
		}
		a.Close()
		eventually(t, "the leader counts as gone", func() bool { return b.Gone("1") })
	}
}

func TestLanesAreEvenForIDsAtEqualDistances(t *testing.T) {
	for distance := GroupID(1); distance <= 64; distance++ {
		var groups [8]int
		for i := range GroupID(800) {
			groups[laneOf(i*distance, len(groups))]++
		}
		if slices.Max(groups[:]) > 150 {
			t.Errorf("distance %d: %v", distance, groups)
		}
	}
}

func TestFirstLaneReplacesOneThatCannotConnect(t *testing.T) {
	f := newFleet(t)
	var dials atomic.Int32
	a := f.start("1", withLanes(2), func(c *Config) {
		c.DialTimeout = unwaited
		dial := c.Dial
		c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			n := dials.Add(1)
			if n > 2 {
				<-ctx.Done()
			}
			if n > 1 {
				return nil, errors.New("too many open files")
			}
			return dial(ctx, network, addr)
		}
	})
	b, id := f.start("2", withLanes(2)), groupOnLane(1, 2)
	leader, follower := f.group(a, id, GroupOptions{}), f.group(b, id, GroupOptions{})
	within(t, "the appends", func() { replicateInOrder(t, leader, follower) })
	eventually(t, "the lane is dialled again", func() bool {
		within(t, "the appends while a dial hangs", func() { replicateInOrder(t, leader, follower) })
		return dials.Load() > 2
	})
}

func TestLanesDivideTheLimitAndFailAlone(t *testing.T) {
	f := newFleet(t)
	a := f.start("1", withLanes(2), func(c *Config) {
		c.MaxSendBytes = 4 << 20
		dial := c.Dial
		c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := dial(ctx, network, addr)
			return &stuckConn{Conn: nc, room: 4 << 10, closed: make(chan struct{})}, err
		}
	})
	f.start("2", withLanes(2))
	var lanes [2]*conn
	for i := range lanes {
		c, err := f.group(a, groupOnLane(i, 2), GroupOptions{}).liveConn("2")
		if err != nil {
			t.Fatal(err)
		}
		lanes[i] = c
	}
	stopped := make(chan struct{})
	close(stopped)
	trySend := func(c *conn) error { return c.send(bytesFrame(header{kind: kindAppend}, make([]byte, 1<<20)), stopped) }
	for i, c := range lanes { // the first one is blocked and full when the second one is used
		if err := trySend(c); err != nil {
			t.Fatalf("lane %d: %v", i, err)
		}
		if err := trySend(c); !errors.Is(err, errStopped) {
			t.Fatalf("lane %d, a frame beyond its part: %v", i, err)
		}
	}
	lanes[1].fail(ErrTimeout)
	if err := lanes[0].failure(); err != nil || a.Gone("2") {
		t.Errorf("the other lane: %v, and the peer is gone: %v", err, a.Gone("2"))
	}
}

func TestAppendsFitTheirLane(t *testing.T) {
	f := newFleet(t)
	a, b := f.start("1", withLanes(16)), f.start("2", withLanes(16))
	leader, follower := f.group(a, 1, GroupOptions{}), f.group(b, 1, GroupOptions{})
	request := func() *raft.AppendEntriesRequest {
		r := entry(0, 400<<10)
		for i := range uint64(5) {
			r.Entries = append(r.Entries, entry(i+1, 400<<10).Entries...)
		}
		return r
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for received := 0; received < 2+6; {
			rpc := <-follower.Consumer()
			n := len(rpc.Command.(*raft.AppendEntriesRequest).Entries)
			if n != 2 {
				t.Errorf("a frame has %d entries of 400 KiB, on a lane of 1 MiB", n)
			}
			received += n
			rpc.Respond(success, nil)
		}
	})
	if err := leader.AppendEntries("2", "2", request(), &raft.AppendEntriesResponse{}); err != nil {
		t.Fatal(err)
	}
	p, err := leader.AppendEntriesPipeline("2", "2")
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if _, err := p.AppendEntries(request(), &raft.AppendEntriesResponse{}); err != nil {
		t.Fatal(err)
	}
	within(t, "the appends", wg.Wait)
}

func TestDeadlinesAllowForTheOtherLanes(t *testing.T) {
	for _, c := range []struct {
		lanes int
		bytes int64
		want  time.Duration
	}{
		{0, 1 << 20, time.Second}, {1, 1 << 20, time.Second},
		{16, 64 << 10, time.Second}, {16, 1 << 20, 16 * time.Second}, {16, 32 << 20, 47 * time.Second},
	} {
		lane := &conn{lanes: c.lanes, out: window{maxBytes: 1 << 20}}
		if got := lane.transit(c.bytes); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
