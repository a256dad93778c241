package raftlog

import (
	"errors"
	"math"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// sealedTinyBatches returns a log whose first segment grows when its records are removed.
func sealedTinyBatches(t *testing.T) (*Log, []*raft.Log) {
	l := mustOpen(t, testOptions(newMem(t)))
	a := appenderFor(t, l)
	entries := []*raft.Log{a.batch(1, 1, 1), a.batch(1, 1, 2)}
	mustStore(t, l, entries...)
	if err := l.Roll(); err != nil {
		t.Fatal(err)
	}
	mustCheckpoint(t, l, 2)
	return l, entries
}

var removeAllRecords = keeping(func(record.Offset) bool { return false })

func TestRewriteGrowsEntriesUpToTheLimit(t *testing.T) {
	l, entries := sealedTinyBatches(t)
	l.maxEntry = record.HeaderSize + originalExtBytes - 1
	if _, err := l.Rewrite(t.Context(), 1, removeAllRecords, noPace); !errors.Is(err, ErrTooLarge) {
		t.Fatalf("above the limit: %v", err)
	}
	mustContain(t, l, entries)
	l.maxEntry++
	if saved, err := l.Rewrite(t.Context(), 1, removeAllRecords, noPace); err != nil || saved >= 0 {
		t.Fatalf("at the limit: saved %d bytes, %v", saved, err)
	}
	mustContain(t, l, edited(t, entries, 0, removeAllRecords))
}

type discardingFile struct{ vfs.File }

func (discardingFile) WriteVecAt([][]byte, int64) (int64, error) { return 0, nil }

func TestRewriteKeepsSegmentBelow4GiB(t *testing.T) {
	l, entries := sealedTinyBatches(t)
	r := &rewriter{log: l, seg: newSegment(l.dir, l.segs[0].header), out: discardingFile{}, logs: entries}
	r.seg.end = math.MaxUint32 - 1
	if err := r.flush(); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

func TestPanicInRewriteLeavesNothingBehind(t *testing.T) {
	l, entries := sealedTinyBatches(t)
	func() {
		defer func() {
			if recover() == nil {
				t.Error("edit was not called")
			}
		}()
		_, _ = l.Condense(t.Context(), 1, 1, func([]byte) ([]byte, error) { panic("injected") }, noPace)
	}()
	if _, err := l.fs.Stat(l.segs[0].path + tmpExt); err == nil {
		t.Error("the temporary file is still there")
	}
	mustContain(t, l, entries)
	if _, err := l.Rewrite(t.Context(), 1, removeAllRecords, noPace); err != nil {
		t.Error(err)
	}
}
