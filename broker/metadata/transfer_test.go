package metadata

import (
	"errors"
	"testing"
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
