package shim

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's goroutine for a follower waits for an answer, while a transfer leaves a request for it. If the leadership ends
// meanwhile, that goroutine may end too, and the second transfer then blocks for good.
func TestRaftBlocksInASecondTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := bootstrapped(t)
		_, trans := raft.NewInmemTransportWithTimeout("1", 5*time.Minute)
		_, silent := raft.NewInmemTransport("2")
		trans.Connect("2", silent)
		r, err := raft.NewRaft(config(), &raft.MockFSM{}, d, d, raft.NewInmemSnapshotStore(), trans)
		if err != nil {
			t.Fatal(err)
		}
		<-r.LeaderCh()
		if err := errors.Join(r.AddNonvoter("2", "2", 0, 0).Error(), r.Barrier(0).Error()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for i, want := range []error{nil, raft.ErrLeadershipTransferInProgress} {
			if r.LeadershipTransferToServer("2", "2").Error() == nil {
				t.Error("a silent follower has taken over")
			}
			<-time.After(time.Minute)
			if err := r.Barrier(0).Error(); !errors.Is(err, want) {
				t.Errorf("a proposal after transfer %d has timed out: %v, want %v: see README.md", i+1, err, want)
			}
		}
		trans.DisconnectAll()
		<-time.After(10 * time.Minute) // the goroutine takes the requests
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
}
