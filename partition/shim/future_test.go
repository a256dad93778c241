package shim

import (
	"errors"
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// A raft that was shut down may still queue a request, and nobody takes it from the queue.
func TestEndWithEndsAQueuedFuture(t *testing.T) {
	leading(t, func(_ *disk, r *raft.Raft) {
		if err := r.Shutdown().Error(); err != nil {
			t.Fatal(err)
		}
		stop := make(chan struct{})
		const asked = 50
		answers := make(chan error, asked)
		for range asked {
			f := r.VerifyLeader()
			EndWith(f, stop)
			go func() { answers <- f.Error() }()
		}
		synctest.Wait()
		if len(answers) == asked {
			t.Error("raft resolves queued futures by itself now: see README.md")
		}
		close(stop)
		for range asked {
			if err := <-answers; !errors.Is(err, raft.ErrRaftShutdown) {
				t.Errorf("got %v, want raft.ErrRaftShutdown", err)
			}
		}
	})
}

func TestEndWithReachesEveryKindOfFuture(t *testing.T) {
	leading(t, func(_ *disk, r *raft.Raft) {
		for name, ask := range map[string]func() raft.Future{
			"command":       func() raft.Future { return r.Apply([]byte("x"), 0) },
			"barrier":       func() raft.Future { return r.Barrier(0) },
			"configuration": func() raft.Future { return r.AddVoter("1", "1", 0, 0) },
			"transfer":      r.LeadershipTransfer,
		} {
			f, stop := ask(), make(chan struct{})
			EndWith(f, stop)
			if got := reflect.ValueOf(f).Elem().FieldByName("ShutdownCh").Interface(); got != stop {
				t.Errorf("the future of a %s does not end with the channel", name)
			}
			if err := f.Error(); errors.Is(err, raft.ErrRaftShutdown) {
				t.Errorf("the future of a %s has ended while the channel was open", name)
			}
		}
	})
}
