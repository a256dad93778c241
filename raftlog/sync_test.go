package raftlog

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// mustWrite writes one more entry without a sync, and returns its index.
func mustWrite(t *testing.T, l *Log) uint64 {
	t.Helper()
	e := appenderFor(t, l).batch(1, 40, 1)
	if err := l.WriteLogs([]*raft.Log{e}); err != nil {
		t.Fatal(err)
	}
	return e.Index
}

// heldFlushes writes and flushes three entries, the later ones while the sync of the first is held up. That sync then
// ends with result. It returns what the flushes have returned, and how many syncs there were.
func heldFlushes(t *testing.T, result error) (errs []error, syncs int) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewFaulty(newMem(t))
		l := mustOpen(t, testOptions(disk))
		defer l.Close()
		mustStore(t, l, appenderFor(t, l).noop())
		held, done := make(chan struct{}), make(chan error)
		disk.Add(vfs.Rule{Op: vfs.OpSync, Until: held, Err: result, Times: 1})
		disk.Add(vfs.Rule{Op: vfs.OpSync, Until: held})
		for range 3 {
			index := mustWrite(t, l)
			go func() { done <- l.Flush(index) }()
			synctest.Wait()
		}
		close(held)
		errs = []error{<-done, <-done, <-done}
		syncs = disk.Hits()
	})
	return errs, syncs
}

// TestFlushesShareSyncs: a sync does not count for what was written during it. All of that shares the next one.
func TestFlushesShareSyncs(t *testing.T) {
	if errs, syncs := heldFlushes(t, nil); errors.Join(errs...) != nil || syncs != 2 {
		t.Errorf("%d syncs, want 2: %v", syncs, errs)
	}
}

// TestFailedFlushIsFinal: nobody who has waited behind a failed sync tries another one.
func TestFailedFlushIsFinal(t *testing.T) {
	errs, _ := heldFlushes(t, syscall.EIO)
	for _, err := range errs {
		if !errors.Is(err, ErrPoisoned) {
			t.Errorf("a flush returned %v", err)
		}
	}
}

// TestFlushAfterTruncation: an entry is not durable because the one that it replaces was.
func TestFlushAfterTruncation(t *testing.T) {
	mem := newMem(t)
	l := mustOpen(t, testOptions(mem))
	defer l.Close()
	mustWrite(t, l)
	last := mustWrite(t, l)
	if err := errors.Join(l.Flush(last), l.DeleteRange(last, last), l.Flush(mustWrite(t, l))); err != nil {
		t.Fatal(err)
	}
	crashed := mustOpen(t, testOptions(mem.CrashClone(nil)))
	defer crashed.Close()
	if got, _ := crashed.End(); got != last {
		t.Errorf("the log ends at %d after a power failure, want %d", got, last)
	}
}
