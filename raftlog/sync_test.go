package raftlog

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/raftlog/journal"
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

// TestTruncationWaitsForFlush: a flush that outlived a truncation would call the entries durable that come in the place
// of its own. That holds also if somebody else has synced everything meanwhile.
func TestTruncationWaitsForFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := mustOpen(t, testOptions(newMem(t)))
		defer l.Close()
		fill(t, l, 2, 40)
		l.smu.Lock()
		done := make(chan error, 1)
		go func() { done <- l.DeleteRange(2, 2) }()
		synctest.Wait()
		if len(done) > 0 {
			t.Error("entries were removed during a flush")
		}
		l.smu.Unlock()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// openOnJournal opens a log with large segments behind a journal.
func openOnJournal(t *testing.T, disk vfs.FS) *Log {
	t.Helper()
	j, err := journal.Open(journal.Options{FS: disk, Root: "/data", Path: "/journal", Bytes: 1 << 20,
		BufferBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	opts := testOptions(j)
	opts.SegmentBytes = 8 << 20
	l := mustOpen(t, opts)
	t.Cleanup(func() {
		l.Close()
		j.Abandon()
	})
	return l
}

// writeLarge stores a batch that is too large for the journal, writes another one, and returns its index.
func writeLarge(t *testing.T, l *Log) uint64 {
	t.Helper()
	mustStore(t, l, appenderFor(t, l).batch(1, 80_000, 1))
	e := appenderFor(t, l).batch(1, 70_000, 1)
	if err := l.WriteLogs([]*raft.Log{e}); err != nil {
		t.Fatal(err)
	}
	return e.Index
}

// TestShorteningHidesNoFailedSync: a trim on a full disk gives back what was preallocated, for which the journal syncs
// the file. If that fails, the next sync succeeds and has written nothing.
func TestShorteningHidesNoFailedSync(t *testing.T) {
	mem := newMem(t)
	l := openOnJournal(t, mem)
	index := writeLarge(t, l)
	mem.FailSync("*.log", syscall.ENOSPC)
	l.giveBack()
	if err := l.Flush(index); !errors.Is(err, ErrPoisoned) {
		t.Errorf("the flush returned %v", err)
	}
}

// TestSmallEntriesReturnToTheJournal: after a large batch, a log that is written during each of its syncs does not go
// on to sync its own file.
func TestSmallEntriesReturnToTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := newMem(t)
		disk := vfs.NewFaulty(mem)
		l := openOnJournal(t, disk)
		large, held, done := writeLarge(t, l), make(chan struct{}), make(chan error)
		disk.Add(vfs.Rule{Op: vfs.OpSync, Glob: "*.log", Until: held})
		go func() { done <- l.Flush(large) }()
		synctest.Wait()
		mustWrite(t, l)
		close(held)
		if err := errors.Join(<-done, l.Flush(mustWrite(t, l))); err != nil || disk.Hits() != 1 {
			t.Errorf("%d syncs of the segment, want 1: %v", disk.Hits(), err)
		}
		if got, _ := openOnJournal(t, mem.CrashClone(nil)).End(); got != large+2 {
			t.Errorf("the log ends at %d after a power failure, want %d", got, large+2)
		}
	})
}
