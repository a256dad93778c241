package metadata

import (
	"fmt"
	"testing"
	"time"
)

func TestReadIndex(t *testing.T) {
	c := newTestClusterWith(t, 5*time.Second, 1, 2, 3)
	c.bootstrap()
	c.register(1, 2, 3)
	leader, followers := c.leader(), c.followers()
	readsWrite := func(name string) {
		t.Helper()
		c.propose(followers[0], topic(name, 1))
		for _, n := range []*testNode{followers[1], leader} {
			if err := n.Sync(c.ctx(patience)); err != nil || n.State().Topics[name] == nil {
				t.Fatalf("broker %d lacks topic %s after Sync: %v", n.id, name, err)
			}
		}
	}
	for i := range 10 {
		readsWrite(fmt.Sprint("t", i))
	}

	// The log ends with an entry that no state machine sees.
	want := c.propose(leader, topic("last", 1)).Index
	if _, err := leader.barrier(c.ctx(patience)); err != nil {
		t.Fatal(err)
	}
	end := leader.raft.LastIndex()
	if got, err := followers[0].committed(c.ctx(patience), false); got != want || err != nil {
		t.Errorf("read index %d, %v; want %d", got, err, want)
	}
	if now := leader.raft.LastIndex(); now != end {
		t.Errorf("a read wrote %d entries", now-end)
	}

	// The leader's state machine lags behind its commit index.
	lagging := readIndex{n: &Node{fsm: newFSM(), logs: leader.logs}}
	if !lagging.scan(end) || lagging.command != want {
		t.Errorf("a lagging leader finds command %d, want %d", lagging.command, want)
	}

	// The leader runs an older release.
	leader.trans.Handle(methodReadIndex.Number, nil)
	readsWrite("older")

	// The leader does not know yet that it is cut off.
	c.isolate(leader.id)
	if err := leader.Sync(c.ctx(100 * time.Millisecond)); err == nil {
		t.Error("Sync succeeded without a quorum")
	}
}
