package raftlog

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/journal"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// The journal can fail after it has renamed a rewritten segment. A log that took the new file for the old one would
// report damage, and its replica would be discarded although it is intact.
func TestJournalFailsAfterRenamingARewrittenSegment(t *testing.T) {
	var armed atomic.Bool
	var faulty *vfs.Faulty
	faulty = vfs.NewFaulty(renameHook{FS: newMem(t), renamed: func() {
		if armed.Swap(false) {
			faulty.Add(vfs.Rule{Op: vfs.OpSyncDir, Err: vfs.ErrNoSpace})
		}
	}})
	open := func() (*journal.FS, *Log) {
		j, err := journal.Open(journal.Options{FS: faulty, Root: "/data", Path: "/journal", Bytes: 64 << 10})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(j.Abandon)
		opts := testOptions(j)
		opts.SegmentBytes, opts.TailCacheBytes = 1<<20, -1
		l := mustOpen(t, opts)
		t.Cleanup(func() { _ = l.Close() })
		return j, l
	}
	j, l := open()
	all := fill(t, l, 30, 50_000)
	seg := l.Segments()[0]
	mustCheckpoint(t, l, seg.LastIndex)
	waitIndexes(l)
	armed.Store(true)

	edit := keeping(func(o record.Offset) bool { return o%2 == 0 })
	_, err := l.Rewrite(context.Background(), seg.FirstIndex, edit, noPace)
	if !errors.Is(err, journal.ErrFailed) {
		t.Fatalf("the rewrite has ended with %v", err)
	}
	_, err = contents(l)
	_, damaged := errors.AsType[*DamageError](errors.Join(err, l.Err()))
	if damaged || l.Err() == nil {
		t.Errorf("reading: %v; the state of the log: %v", err, l.Err())
	}
	_ = l.Close()
	j.Abandon()
	faulty.Clear()
	_, again := open()
	copy(all, edited(t, all[:seg.LastIndex], 0, edit))
	mustContain(t, again, all)
}

type renameHook struct {
	vfs.FS
	renamed func()
}

func (h renameHook) Rename(oldName, newName string) error {
	if filepath.Ext(newName) == segmentExt {
		defer h.renamed()
	}
	return h.FS.Rename(oldName, newName)
}
