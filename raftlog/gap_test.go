package raftlog

import (
	"errors"
	"math"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// condensed is what GetLog should answer after Condense of the segments from first to last. all begins with entry 1.
func condensed(t testing.TB, all []*raft.Log, first, last SegmentInfo, edit func([]byte) ([]byte, error)) []*raft.Log {
	out, next := slices.Clone(all), first.BaseOffset
	for i, e := range edited(t, all[first.FirstIndex-1:last.LastIndex], next, edit) {
		after, accepted := Accept(e, next)
		h, _ := record.ParseHeader(e.Data)
		if accepted && (h.Count == 0 || h.Attributes.IsControl() && after < last.NextOffset) {
			e = new(standIn(Index(e.Index), e.Term))
		}
		out[int(first.FirstIndex)-1+i], next = e, after
	}
	return out
}

func everyNth(n record.Offset) func([]byte) ([]byte, error) {
	return keeping(func(o record.Offset) bool { return o%n == 0 })
}

func mustCondense(t *testing.T, l *Log, first, last SegmentInfo, edit func([]byte) ([]byte, error)) {
	t.Helper()
	if _, err := l.Condense(t.Context(), first.FirstIndex, last.FirstIndex, edit, noPace); err != nil {
		t.Fatal(err)
	}
}

// TestCrashCondense: whenever a crash comes, the log has all the old segments or the new one.
func TestCrashCondense(t *testing.T) {
	r := newCrashRun(t, DurabilityQuorum)
	var all []*raft.Log
	for len(r.log.Segments()) < 6 {
		all = r.store(all, r.extended(r.random(appenderFor(t, r.log), 6)))
	}
	segs, edit := r.log.Segments(), everyNth(16)
	for _, seg := range segs[:5] {
		mustCheckpoint(t, r.log, seg.LastIndex)
	}
	original := all
	for _, span := range [][2]int{{0, 0}, {1, 3}, {0, 4}} {
		first, last := segs[span[0]], segs[span[1]]
		was, will := all, slices.Clone(all)
		copy(will[first.FirstIndex-1:], condensed(t, original, first, last, edit)[first.FirstIndex-1:last.LastIndex])
		r.expect(func(l *Log, got []*raft.Log) error {
			if err := exactly(was)(l, got); err != nil {
				return exactly(will)(l, got)
			}
			return nil
		})
		mustCondense(t, r.log, first, last, edit)
		all = will
		r.expect(exactly(all))
		r.crash("after condensing")
	}
	if !slices.ContainsFunc(all, isStandIn) {
		t.Fatal("there are no gaps")
	}
	r.close()
}

// TestCondensedLogIsSmall: what is left depends on the records that stay, and not on how many there were.
func TestCondensedLogIsSmall(t *testing.T) {
	mem := newMem(t)
	l := mustOpen(t, testOptions(mem))
	a := appenderFor(t, l)
	kept := record.Offset(-1)
	for i := range 300 {
		first := l.NextOffset()
		mustStore(t, l, a.transaction(7, 20), a.marker(7, first, i%3 > 0))
		if i == 100 {
			kept = first
		}
	}
	if err := l.Roll(); err != nil {
		t.Fatal(err)
	}
	segs := l.Segments()
	segs = segs[:len(segs)-1]
	for _, seg := range segs {
		mustCheckpoint(t, l, seg.LastIndex)
	}
	mustCondense(t, l, segs[0], segs[len(segs)-1], keeping(func(o record.Offset) bool { return o == kept }))
	check := func() {
		t.Helper()
		if got := l.Segments(); len(got) != 2 || !got[0].Condensed || !got[0].Checkpointed || got[0].Bytes > 600 {
			t.Errorf("of %d segments there are left %+v", len(segs), got)
		}
		end := l.NextOffset()
		for _, from := range []record.Offset{0, 1, kept, kept + 1, end - 1} {
			res, err := l.ReadBatches(from, end, 1<<20)
			if err != nil || res.Next != end || len(res.Batches) == 0 {
				t.Fatalf("from %d: %d batches up to %d, %v", from, len(res.Batches), res.Next, err)
			}
			first, _ := record.ValidateStored(res.Batches[0])
			last, err := record.ValidateStored(res.Batches[len(res.Batches)-1])
			if err != nil || last.Next() != end || (first.BaseOffset == kept) != (from <= kept) || last.Count != 1 {
				t.Errorf("from %d: the first batch is %+v, the last one %+v, %v", from, first, last, err)
			}
		}
		if aborted, err := l.Aborted(0, end); err != nil || len(aborted) > 0 {
			t.Errorf("without their markers, transactions count as aborted: %v, %v", aborted, err)
		}
		if !l.Holds(2, 1) || l.Holds(2, 2) {
			t.Error("the term of an entry in a gap is not known")
		}
		if err := errors.Join(l.Scrub(t.Context(), noPace), l.Close()); err != nil {
			t.Fatal(err)
		}
	}
	check()
	l = mustOpen(t, testOptions(mem))
	check()
	var kinds []EntryKind
	report, err := Inspect(mem, l.dir, InspectOptions{Verify: true}, func(e EntryInfo) error {
		kinds = append(kinds, e.Kind)
		return nil
	})
	if err != nil || !report.Healthy() || !slices.Equal(kinds, []EntryKind{KindGap, KindBatch, KindGap, KindBatch}) {
		t.Errorf("%v, %+v, %v", kinds, report.Damage, err)
	}
	if files, err := mem.ReadDir(l.dir); err != nil || len(files) > 7 {
		t.Errorf("files: %v, %v", files, err)
	}
}

// TestReadsPassEmptySegments: an answer has a record, if there is any before the limit.
func TestReadsPassEmptySegments(t *testing.T) {
	l, _ := sealedSource(t, false)
	segs := l.Segments()
	for _, seg := range segs[:3] {
		mustCondense(t, l, seg, seg, keeping(func(record.Offset) bool { return false }))
	}
	end := segs[2].NextOffset
	if res, err := l.ReadBatches(0, l.NextOffset(), 1); err != nil || len(res.Batches) != 1 || onlyEmpty(res) ||
		res.Next <= end {
		t.Errorf("%d batches up to %d, %v", len(res.Batches), res.Next, err)
	}
	if res, err := l.ReadBatches(0, end, 1); err != nil || !onlyEmpty(res) || res.Next != end {
		t.Errorf("with a limit: %d batches up to %d, %v", len(res.Batches), res.Next, err)
	}
}

// TestGapEnds with its term, and before its offsets are too many for a batch.
func TestGapEnds(t *testing.T) {
	at := func(term uint64, before, after record.Offset) frame {
		return frame{header: frameHeader{index: 1, term: term}, before: before, after: after}
	}
	g := gap{}.with(at(3, 10, 20))
	if !g.takes(at(3, 20, 10+math.MaxInt32)) || g.takes(at(3, 20, 11+math.MaxInt32)) || g.takes(at(4, 20, 21)) {
		t.Error("a gap takes the wrong frames")
	}
}

// condensedSource returns a log of which all sealed segments have been condensed into two, and its entries in these.
func condensedSource(t *testing.T) (*Log, []*raft.Log) {
	l, all := sealedSource(t, false)
	segs, edit := l.Segments(), everyNth(16)
	segs = segs[:len(segs)-1]
	mustCondense(t, l, segs[0], segs[1], edit)
	mustCondense(t, l, segs[2], segs[len(segs)-1], edit)
	return l, condensed(t, all, segs[0], segs[len(segs)-1], edit)
}

// TestGapsComeAsFilesOnly: no log stores what raft reads in a gap. A copy of the files has it, and goes on behind it.
func TestGapsComeAsFilesOnly(t *testing.T) {
	from, want := condensedSource(t)
	follower := mustOpen(t, testOptions(newMem(t)))
	defer follower.Close()
	var damage *DamageError
	if err := follower.StoreLogs(want); !errors.As(err, &damage) || follower.Err() == nil || follower.NextOffset() > 0 {
		t.Errorf("by replication: %v", err)
	}

	opts := mustCopySealed(t, from)
	for range 2 {
		l := mustOpen(t, opts)
		mustContain(t, l, want)
		want = append(want, fill(t, l, 1, 10)...)
		if err := errors.Join(l.Scrub(t.Context(), noPace), l.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// TestGapNeedsACheckpoint: else the state machine would have to replay it.
func TestGapNeedsACheckpoint(t *testing.T) {
	l, all := condensedSource(t)
	if err := errors.Join(l.Close(), l.fs.Remove(filepath.Join(l.dir, numbered(Index(len(all)), ckptExt)))); err != nil {
		t.Fatal(err)
	}
	var damage *DamageError
	if _, err := Open(testOptions(l.fs)); !errors.As(err, &damage) {
		t.Errorf("opened: %v", err)
	}
}

// TestCondenseUnderFaults: whatever fails, the log has the old segments or the new one when it is opened again.
func TestCondenseUnderFaults(t *testing.T) {
	for _, rule := range []vfs.Rule{
		{Op: vfs.OpWrite, Glob: "*.tmp"}, {Op: vfs.OpRename, Glob: "*.log*"}, {Op: vfs.OpRemove, Glob: "*.idx"},
		{Op: vfs.OpRemove, Glob: "*.log"}, {Op: vfs.OpRename, Glob: "*.idx*"}, {Op: vfs.OpSyncDir, Glob: "*"},
	} {
		faulty := vfs.NewFaulty(newMem(t))
		l := mustOpen(t, testOptions(faulty))
		all, edit := fill(t, l, 30, 900), everyNth(16)
		segs := l.Segments()
		mustCheckpoint(t, l, segs[2].LastIndex)
		waitIndexes(l)
		rule.Err = vfs.ErrNoSpace
		faulty.Add(rule)
		_, failed := l.Condense(t.Context(), segs[0].FirstIndex, segs[2].FirstIndex, edit, noPace)
		faulty.Clear()
		l.Close()
		l = mustOpen(t, testOptions(faulty))
		got, err := contents(l)
		if err == nil && (failed == nil || compareEntries(got, all) != nil) {
			err = compareEntries(got, condensed(t, all, segs[0], segs[2], edit))
		}
		if err = errors.Join(err, l.Close()); err != nil {
			t.Errorf("%v %s, after %v: %v", rule.Op, rule.Glob, failed, err)
		}
	}
}
