package raftlog

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/journal"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// TestKillAfterChangeToOS: flush=os promises that an entry outlives the process, also one that was written just before
// the setting changed.
func TestKillAfterChangeToOS(t *testing.T) {
	mem := newMem(t)
	l := openMany(t, mem, 1)[0]
	index := mustWrite(t, l)
	l.Reconfigure(8<<20, 0, DurabilityOS)
	if err := l.Flush(index); err != nil {
		t.Fatal(err)
	}
	mustEndAt(t, mem.KillClone(), 1, index)

	l.Reconfigure(8<<20, 0, DurabilityQuorum)
	mustWrite(t, l)
	l.Reconfigure(8<<20, 0, DurabilityOS)
	index = mustWrite(t, l)
	mustEndAt(t, mem.KillClone(), 1, index)
}

// TestLateWriteOnFullDisk: a disk that refuses even preallocated space leaves the log healthy and readable.
func TestLateWriteOnFullDisk(t *testing.T) {
	mem := newMem(t)
	disk := vfs.NewFaulty(mem)
	l := openMany(t, disk, 1)[0]
	fill(t, l, 10, 900)
	all, err := contents(l)
	if err != nil {
		t.Fatal(err)
	}
	disk.Add(vfs.Rule{Op: vfs.OpWrite, Glob: "*.log", Err: vfs.ErrNoSpace, Short: 10})
	for err == nil && len(all) < 1000 {
		e := appenderFor(t, l).batch(1, 900, 1)
		if err = l.StoreLog(e); err == nil {
			all = append(all, e)
		}
	}
	if !errors.Is(err, ErrNoSpace) || l.Err() != nil {
		t.Fatalf("the appends end with %v, and the log has %v", err, l.Err())
	}
	mustContain(t, l, all)
	if err := l.Scrub(context.Background(), func(context.Context, int) error { return nil }); err != nil {
		t.Errorf("scrub: %v", err)
	}
	mustContain(t, openMany(t, mem.KillClone(), 1)[0], all)
	disk.Clear()
	all = append(all, fill(t, l, 3, 900)...)
	mustContain(t, openMany(t, mem.CrashClone(nil), 1)[0], all)
}

// TestNoLateWriteUnderLocks: readers of the cache do not wait for the write with which a buffered segment is closed.
func TestNoLateWriteUnderLocks(t *testing.T) {
	for name, change := range map[string]func(*Log) error{
		"cut in the segment": func(l *Log) error { return l.DeleteRange(uint64(l.last), uint64(l.last)) },
		"cut before it":      func(l *Log) error { return l.DeleteRange(2, uint64(l.last)) },
		"snapshot": func(l *Log) error {
			return l.install(Checkpoint{Index: 1000, Term: 9, NextOffset: 100_000})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := newMem(t)
				l := openMany(t, mem, 1)[0]
				l.Reconfigure(64<<10, 0, DurabilityQuorum)
				for len(l.segs) < 2 {
					fill(t, l, 1, 900)
				}
				fill(t, l, 3, 900)
				synctest.Wait()
				writes := 0
				mem.OnMutation(func(op string) {
					if !strings.HasPrefix(op, "write") || !strings.HasSuffix(op, segmentExt) {
						return
					}
					writes++
					if !isFree(&l.mu) || !isFree(&l.files.mu) {
						t.Errorf("under a lock: %s", op)
					}
				})
				defer mem.OnMutation(nil)
				if err := change(l); err != nil || writes == 0 {
					t.Errorf("%d late writes, %v", writes, err)
				}
			})
		})
	}
}

func isFree(mu interface {
	TryLock() bool
	Unlock()
}) bool {
	free := mu.TryLock()
	if free {
		mu.Unlock()
	}
	return free
}

// countingDisk counts the calls that reach the files of logs.
type countingDisk struct {
	vfs.FS
	writes, syncs, preallocations, hints, treeSyncs atomic.Int64
}

type countedFile struct {
	vfs.File
	disk *countingDisk
}

type countedTree struct {
	vfs.Tree
	disk *countingDisk
}

func (d *countingDisk) OpenFile(name string) (vfs.File, error) {
	f, err := d.FS.OpenFile(name)
	if err != nil || !strings.HasSuffix(name, segmentExt) {
		return f, err
	}
	return countedFile{f, d}, nil
}

func (d *countingDisk) OpenTree(dir string) (vfs.Tree, error) {
	t, err := d.FS.OpenTree(dir)
	return countedTree{t, d}, err
}

func (t countedTree) Sync() error {
	t.disk.treeSyncs.Add(1)
	return t.Tree.Sync()
}

func (f countedFile) WriteVecAt(bufs [][]byte, off int64) (int64, error) {
	f.disk.writes.Add(1)
	return f.File.WriteVecAt(bufs, off)
}

func (f countedFile) Datasync() error {
	f.disk.syncs.Add(1)
	return f.File.Datasync()
}

func (f countedFile) Preallocate(off, n int64) error {
	f.disk.preallocations.Add(1)
	return f.File.Preallocate(off, n)
}

func (f countedFile) WriteBack(off, n int64) {
	f.disk.hints.Add(1)
	f.File.WriteBack(off, n)
}

// manyLogs are logs behind a journal with a broker's sizes.
type manyLogs struct {
	disk    *countingDisk
	logs    []*Log
	entries []*raft.Log // the one that each log gets next
}

func openManyLogs(t testing.TB, fs vfs.FS, logs, entryBytes int) *manyLogs {
	m, dir := &manyLogs{disk: &countingDisk{FS: fs}}, t.TempDir()
	j, err := journal.Open(journal.Options{FS: m.disk, JournalFS: fs, Root: filepath.Join(dir, "logs"),
		Path: filepath.Join(dir, "journal"), BufferBytes: 16 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(j.Abandon)
	for i := range logs {
		l := mustOpen(t, Options{FS: j, Dir: filepath.Join(dir, "logs", fmt.Sprint("p-", i)), TailCacheBytes: 256 << 10})
		t.Cleanup(func() { l.Destroy() })
		m.logs = append(m.logs, l)
		m.entries = append(m.entries, &raft.Log{Term: 1, Data: batch(t, 0, 1, entryBytes, 1)})
	}
	return m
}

// request appends an entry to each of the logs from one to another, and makes them durable as a replica does.
func (m *manyLogs) request(t testing.TB, from, to int) {
	var own chan error
	var shared [100]bool
	for i := from; i < to; i++ {
		m.entries[i].Index++
		record.Stamp(m.entries[i].Data, m.logs[i].NextOffset(), 1) // nobody reads the cached entries that share it
		if err := m.logs[i].WriteLogs(m.entries[i : i+1]); err != nil {
			t.Fatal(err)
		}
		shared[i] = m.logs[i].PrepareFlush(m.entries[i].Index)
		if !shared[i] {
			if own == nil {
				own = make(chan error, to-from)
			}
			go func(l *Log, index uint64, done chan error) { done <- l.Flush(index) }(m.logs[i], m.entries[i].Index, own)
		}
	}
	for i := from; i < to; i++ {
		var err error
		if shared[i] {
			err = m.logs[i].Flush(m.entries[i].Index)
		} else {
			err = <-own
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestCostOfSmallAppends: a commit allocates, and an append does not. Many appends share a write to their segment.
func TestCostOfSmallAppends(t *testing.T) {
	const logs, rounds = 20, 200
	m := openManyLogs(t, vfs.Unsynced(newMem(t)), logs, 1100)
	for range 300 {
		m.request(t, 0, logs)
	}
	before, began := m.disk.writes.Load(), time.Now()
	allocs := testing.AllocsPerRun(rounds, func() { m.request(t, 0, logs) })
	if most := 3.0; allocs > most && poolsKeep() {
		t.Errorf("%v allocations for %d appends, want at most %v", allocs, logs, most)
	}
	// Each buffer is written when it is full, when the files are synced, and once a second.
	most := logs * (5 + int64(time.Since(began)/time.Second))
	if writes := m.disk.writes.Load() - before; writes > most {
		t.Errorf("%d writes for %d appends, want at most %d", writes, logs*rounds, most)
	}
}

// poolsKeep says that a sync.Pool gives back what it got. With the race detector it drops a part.
func poolsKeep() bool {
	return testing.AllocsPerRun(1, func() {
		for range 100 {
			runs.Put(runs.Get())
		}
	}) < 5
}

// TestWhichLogsShareSyncs: appends share commits unless they pay for a sync of their own, and the load is not light.
func TestWhichLogsShareSyncs(t *testing.T) {
	const logs, appends = 10, 60
	for _, c := range []struct {
		bytes       int
		pause       time.Duration
		least, most int
	}{
		{16_000, time.Millisecond, 0, 0},
		{60_000, time.Millisecond, appends - 10, appends},
		{60_000, 50 * time.Millisecond, 0, 0},
		{120_000, 100 * time.Millisecond, appends, appends},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := openManyLogs(t, vfs.Unsynced(vfs.OS()), logs, c.bytes)
			for i := range appends {
				m.request(t, i%logs, i%logs+1)
				time.Sleep(c.pause)
			}
			if syncs := int(m.disk.syncs.Load()); syncs < c.least || syncs > c.most {
				t.Errorf("%d bytes every %v: %d of %d appends have a sync of their own", c.bytes, c.pause, syncs, appends)
			}
		})
	}
}

func TestTailReadAllocatesOnce(t *testing.T) {
	opts := testOptions(newMem(t))
	opts.TailCacheBytes = 1 << 20
	l := mustOpen(t, opts)
	defer l.Close()
	fill(t, l, 20, 100)
	allocs := testing.AllocsPerRun(10, func() {
		if res, err := l.ReadBatches(0, l.NextOffset(), 1<<20); err != nil || len(res.Batches) != 20 {
			t.Fatalf("%d batches, %v", len(res.Batches), err)
		}
	})
	if allocs > 1 {
		t.Errorf("%v allocations, want 1", allocs)
	}
}

// BenchmarkManyLogs appends to 100 logs on one journal, in requests for 25 of them. An operation is one append.
func BenchmarkManyLogs(b *testing.B) {
	const logs, perRequest = 100, 25
	for _, size := range []int{1 << 10, 6 << 10, 20 << 10, 60 << 10, 120 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			m := openManyLogs(b, vfs.OS(), logs, size)
			m.request(b, 0, logs)
			m.disk.writes.Store(0)
			b.SetBytes(int64(size))
			b.ReportAllocs()
			b.ResetTimer()
			began := cpuTime(b)
			for i := 0; i < b.N; i += perRequest {
				m.request(b, i%logs, i%logs+perRequest)
			}
			b.StopTimer()
			b.ReportMetric(float64(cpuTime(b)-began)/float64(b.N), "cpu-ns/op")
			for unit, n := range map[string]*atomic.Int64{"writes/op": &m.disk.writes, "syncs/op": &m.disk.syncs,
				"fallocate/op": &m.disk.preallocations, "hints/op": &m.disk.hints, "syncfs/op": &m.disk.treeSyncs} {
				b.ReportMetric(float64(n.Load())/float64(b.N), unit)
			}
		})
	}
}

func cpuTime(t testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
