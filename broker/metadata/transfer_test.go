package metadata

import (
	"errors"
	"runtime"
	"testing"
	"time"
)

func TestSecondTransferNeedsACompleteLog(t *testing.T) {
	t.Run("no follower has one", func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.bootstrap()
		first, err := c.leader().beginTransfer()
		if err != nil || first.Error() == nil {
			t.Fatalf("the first transfer must begin, and fail in raft: %v", err)
		}
		if _, err := c.leader().beginTransfer(); !errors.Is(err, errNoSuccessor) {
			t.Errorf("the second transfer: %v", err)
		}
	})
	t.Run("an entry is under way", func(t *testing.T) {
		c := newTestCluster(t, 1, 2, 3)
		c.bootstrap()
		c.register(1)
		old, ctx := c.leader(), c.ctx(patience)
		old.transferTerm.Store(old.raft.CurrentTerm())
		last := old.raft.LastIndex()
		old.raft.Barrier(patience)
		for old.raft.LastIndex() == last && ctx.Err() == nil {
			runtime.Gosched()
		}
		began := time.Now()
		if err := old.TransferLeadership(ctx); errors.Is(err, errNoSuccessor) && time.Since(began) < successorWait {
			t.Errorf("the transfer did not wait: %v", err)
		}
	})
	t.Run("the followers have caught up", func(t *testing.T) {
		c := newTestCluster(t, 1, 2, 3)
		c.bootstrap()
		old := c.leader()
		term := old.raft.CurrentTerm()
		old.transferTerm.Store(term)
		c.eventually("the transfer succeeds", func() bool { return old.TransferLeadership(c.ctx(patience)) == nil })
		c.eventually("a new term begins", func() bool { return c.leader().raft.CurrentTerm() > term })
	})
}
