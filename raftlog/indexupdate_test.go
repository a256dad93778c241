package raftlog

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// updatingLog returns a log whose next recovery point updates the index file.
func updatingLog(t *testing.T, fs vfs.FS) (*Log, []*raft.Log) {
	l := openLarge(t, fs)
	all := fill(t, l, replacedPointsMax+1, indexInterval)
	mustAdvance(t, l)
	return l, all
}

func mustHaveWholeIndex(t *testing.T, fs vfs.FS, l *Log) {
	t.Helper()
	seg := l.active()
	got, err := readFile(fs, seg.idxPath, 1<<20)
	if want := seg.record(false).encode(scannedPoints(t, fs, seg)); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("the index has %d bytes, and differs from the %d of a scan (%v)", len(got), len(want), err)
	}
	if list, err := readAborted(fs, seg, seg.abortedSum); err != nil || !slices.Equal(list, seg.aborted) {
		t.Fatalf("the aborted transactions are %v, want %v (%v)", list, seg.aborted, err)
	}
}

func TestRecoveryPointUpdatesALargeIndex(t *testing.T) {
	mem := newMem(t)
	fs := &countingFS{FS: mem}
	l, all := updatingLog(t, fs)
	var replaced []string
	mem.OnMutation(func(op string) {
		if strings.HasPrefix(op, "rename") {
			replaced = append(replaced, op)
		}
	})
	for round, size := range []int{100, 100, indexInterval, 100, 2 * thinInterval, indexInterval, 100} {
		a := appenderFor(t, l)
		more := []*raft.Log{a.batch(1, size, int64(1<<40+round)), a.batch(1, 100, 5)}
		if first := a.next; round == 2 {
			more = append(more, a.transaction(7, 100), a.marker(7, first, false))
		}
		mustStore(t, l, more...)
		all = append(all, more...)
		fs.read.Store(0)
		mustAdvance(t, l)
		if n := fs.read.Load(); n > 0 {
			t.Errorf("round %d has read %d bytes", round, n)
		}
		mustHaveWholeIndex(t, mem.CrashClone(nil), l)
	}
	if len(replaced) != 1 || !strings.Contains(replaced[0], abortedExt) {
		t.Errorf("want only the aborted transactions replaced, once: %q", replaced)
	}
	if err := l.DeleteRange(uint64(len(all)-5), uint64(len(all))); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		fill(t, l, 2, indexInterval)
		mustAdvance(t, l)
		mustHaveWholeIndex(t, mem, l)
	}
}

func TestCrashWhileAnIndexIsUpdated(t *testing.T) {
	mem := newMem(t)
	l, all := updatingLog(t, mem)
	rng := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{indexInterval, 100, 100} { // the last one adds no point
		all = append(all, fill(t, l, 1, size)...)
		var clones []*vfs.Mem
		mem.OnMutation(func(op string) {
			if strings.Contains(op, indexExt) {
				clones = append(clones, mem.CrashClone(rng), mem.CrashClone(rng))
			}
		})
		mustAdvance(t, l)
		mem.OnMutation(nil)
		if len(clones) == 0 {
			t.Fatal("the index was not written")
		}
		for _, clone := range clones {
			again := mustOpen(t, Options{FS: clone, Dir: testDir})
			mustContain(t, again, all)
			again.Close()
		}
	}
}

func TestFailedUpdateIsFollowedByAReplacement(t *testing.T) {
	disk := vfs.NewFaulty(newMem(t))
	l, all := updatingLog(t, disk)
	all = append(all, fill(t, l, 3, indexInterval)...)
	disk.Add(vfs.Rule{Op: vfs.OpWrite, Glob: "*" + indexExt, Err: ErrNoSpace, After: 1, Times: 1})
	if err := l.AdvanceRecoveryPoint(); !errors.Is(err, ErrNoSpace) {
		t.Fatal(err)
	}
	mustContain(t, l, all)
	mustAdvance(t, l)
	mustHaveWholeIndex(t, disk, l)
}

// A roll can come after AdvanceRecoveryPoint has found frames, and before it describes the active segment.
func TestRecoveryPointOfAnEmptySegment(t *testing.T) {
	mem := newMem(t)
	l := openLarge(t, mem)
	all := fill(t, l, 1, 100)
	if err := l.Roll(); err != nil {
		t.Fatal(err)
	}
	if end, err := l.updateIndex(l.storedPrefix()); end != nil || err != nil {
		t.Fatalf("the index ends at %v: %v", end, err)
	}
	all = append(all, fill(t, l, 1, 100)...)
	mustAdvance(t, l)
	mustHaveWholeIndex(t, mem, l)
	mustContain(t, openLarge(t, mem.CrashClone(nil)), all)
}
