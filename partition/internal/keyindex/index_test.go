package keyindex

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// fakeLog has one record in each entry.
type fakeLog struct {
	*Index
	t       *testing.T
	disk    *vfs.Mem
	view    View
	hashes  []uint64 // by offset; 0: removed
	read    int
	corrupt int
	full    error
}

func newFakeLog(t *testing.T, pool *Pool) *fakeLog {
	l := &fakeLog{t: t, disk: vfs.NewMem()}
	if err := errors.Join(l.disk.MkdirAll("/log"), l.disk.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	l.Index = New(l.disk, "/log/keys", l, pool)
	return l
}

func (l *fakeLog) View() View                                 { return l.view }
func (l *fakeLog) Holds(p Position) (bool, error)             { return p.Term == l.view.Applied.Term, nil }
func (l *fakeLog) ReadArchived(context.Context, *Chunk) error { return errors.ErrUnsupported }
func (l *fakeLog) CheckSpace(int64) error                     { return l.full }
func (l *fakeLog) Corrupt(string, error)                      { l.corrupt++ }

func (l *fakeLog) ReadLocal(_ context.Context, c *Chunk) error {
	for end := c.Next + 200; !c.Done() && c.Next < end; c.Next++ {
		if l.read++; l.hashes[c.Next] != 0 {
			c.Entries = append(c.Entries, Entry{l.hashes[c.Next], c.Next})
		}
	}
	return nil
}

// grow adds records, many of which have the same few keys.
func (l *fakeLog) grow(rng *rand.Rand, n int) {
	for range n {
		l.hashes = append(l.hashes, Hash(fmt.Append(nil, rng.IntN(1<<(4*rng.IntN(6))))))
	}
	l.view.End, l.view.Applied.Index = record.Offset(len(l.hashes)), uint64(len(l.hashes))
}

func (l *fakeLog) settle() {
	l.t.Helper()
	for more := true; more; {
		updated, err := l.Update(l.t.Context())
		maintained, err2 := l.Maintain(l.t.Context())
		if more = updated || maintained; err != nil || err2 != nil {
			l.t.Fatal(err, err2)
		}
	}
}

func (l *fakeLog) reopen() {
	l.Close()
	l.Index, l.read = New(l.disk, l.dir, l, l.pool), 0
}

func (l *fakeLog) check(rng *rand.Rand) {
	l.t.Helper()
	pick := func() record.Offset {
		return l.view.End - 1 - record.Offset(rng.Int64N(int64(l.view.End-l.view.Start)))
	}
	for i := range 20 {
		q := Query{max(l.hashes[pick()], 1), l.view.Start, l.view.End, i%2 == 0, 1 + rng.IntN(3000)}
		if i > 5 {
			q.From, q.To = pick(), pick()
		}
		var got, want []record.Offset
		for o := q.From; o < q.To; o++ {
			if l.hashes[o] == q.Hash {
				want = append(want, o)
			}
		}
		for rest := q; ; {
			found, err := l.Find(l.t.Context(), rest)
			if err != nil || len(found) > q.Limit {
				l.t.Fatalf("%+v: %d offsets: %v", rest, len(found), err)
			}
			if len(found) == 0 {
				break
			}
			got = append(got, found...)
			rest.Skip(got[len(got)-1], got[len(got)-1]+1)
		}
		if q.Backward {
			slices.Reverse(want)
		}
		if got = slices.DeleteFunc(got, func(o record.Offset) bool { return l.hashes[o] == 0 }); !slices.Equal(got, want) {
			l.t.Fatalf("%+v: %d offsets, want %d", q, len(got), len(want))
		}
	}
}

func TestFilesFollowTheData(t *testing.T) {
	l, rng := newFakeLog(t, NewPool(32<<10)), rand.New(rand.NewPCG(1, 0))
	l.grow(rng, 100_000)
	l.settle()
	l.reopen()
	l.settle()
	if l.check(rng); l.Status().Files > 12 || l.read > 2000 {
		t.Errorf("%+v; a restart has read %d records", l.Status(), l.read)
	}
	compact := func() {
		clear(l.hashes[:97_000])
		l.view.Clean, l.view.Generation = 97_000, 1
	}
	for i, shrink := range []func(){func() { l.view.Start = 60_000 }, compact} {
		before := l.Status().DiskBytes
		shrink()
		l.settle()
		files, _ := l.disk.ReadDir(l.dir)
		if l.check(rng); l.Status().DiskBytes > before*2/3 || len(files) != l.Status().Files {
			t.Errorf("step %d: %d bytes before; %d files, %+v", i, before, len(files), l.Status())
		}
	}
}

func TestCrashAtEveryStep(t *testing.T) {
	l, rng := newFakeLog(t, NewPool(8<<10)), rand.New(rand.NewPCG(2, 0))
	var images []*vfs.Mem
	l.disk.OnMutation(func(string) { images = append(images, l.disk.CrashClone(rng)) })
	l.grow(rng, 3000)
	l.settle()
	l.view.Start, l.view.Clean, l.view.Generation = 300, 2000, 1
	l.settle()
	for _, l.disk = range images {
		l.reopen()
		l.settle()
		l.check(rng)
	}
	if len(images) < 50 || l.corrupt > 0 {
		t.Errorf("%d crashes have left %d corrupt files", len(images), l.corrupt)
	}
}

func TestRunsOfLostCommitsAreDiscarded(t *testing.T) {
	l, rng := newFakeLog(t, NewPool(8<<10)), rand.New(rand.NewPCG(3, 0))
	l.grow(rng, 3000)
	l.settle()
	l.hashes, l.view = nil, View{}
	l.reopen()
	if l.settle(); l.Status().Ready || !l.AwaitsEntry(3000) {
		t.Errorf("before the replay: %+v", l.Status())
	}
	l.view.Applied.Term++
	l.grow(rng, 3000)
	l.settle()
	l.check(rng)
}

func TestFullDisk(t *testing.T) {
	l, rng := newFakeLog(t, NewPool(32<<10)), rand.New(rand.NewPCG(4, 0))
	l.settle()
	l.full = vfs.ErrNoSpace
	l.grow(rng, 1500)
	l.check(rng)
	l.grow(rng, 20_000)
	for range 200 {
		if _, err := l.Update(t.Context()); !errors.Is(err, vfs.ErrNoSpace) {
			t.Fatal(err)
		}
	}
	if err := l.CatchUp(t.Context(), l.view.End); !errors.Is(err, ErrBuilding) || l.Status().MemoryBytes > 64<<10 {
		t.Errorf("%v, %+v", err, l.Status())
	}
	l.full = nil
	l.settle()
	l.check(rng)
}

func TestManyIndexesShareMemory(t *testing.T) {
	pool, rng := NewPool(256<<10), rand.New(rand.NewPCG(5, 0))
	logs := make([]*fakeLog, 1000)
	for i := range logs {
		logs[i] = newFakeLog(t, pool)
	}
	for range 3000 {
		l := logs[rng.IntN(len(logs))]
		l.grow(rng, rng.IntN(100))
		if l.settle(); pool.used.Load() > 2*pool.bytes {
			t.Fatalf("%d bytes are in use", pool.used.Load())
		}
	}
	for _, l := range logs {
		l.Close()
	}
	if n := pool.used.Load(); n != 0 {
		t.Errorf("%d bytes are left", n)
	}
}

func TestNotReadyBehindTheLocalLog(t *testing.T) {
	l := newFakeLog(t, NewPool(1<<20))
	if l.settle(); !l.Status().Ready {
		t.Error("the index of an empty log is not ready")
	}
	if l.view.Local, l.view.End = 100, 100; l.Status().Ready {
		t.Error("the index is ready without the archived records")
	}
}
