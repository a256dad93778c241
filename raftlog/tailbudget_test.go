package raftlog

import (
	"fmt"
	"sync"
	"testing"
)

func budgetedLogs(t *testing.T, budget *TailBudget, n int) []*Log {
	fs, logs := newMem(t), make([]*Log, n)
	for i := range logs {
		logs[i] = mustOpen(t, Options{FS: fs, Dir: fmt.Sprint(testDir, i), TailBudget: budget})
		t.Cleanup(func() { logs[i].Close() })
	}
	return logs
}

func cachedBytes(logs ...*Log) (bytes int64) {
	for _, l := range logs {
		l.mu.RLock()
		bytes += l.tail.bytes
		l.mu.RUnlock()
	}
	return bytes
}

// The log that was opened last gets the memory that the others have taken before, once it is the only busy one.
func TestTailBudgetGoesToBusyLogs(t *testing.T) {
	const limit = 256 << 10
	budget := NewTailBudget(limit)
	logs := budgetedLogs(t, budget, 20)
	idle, busy := logs[:19], logs[19]
	for _, l := range logs {
		fill(t, l, 100, 1000)
		if got, most := cachedBytes(logs...), int64(limit+len(logs)*tailKept); got > most {
			t.Fatalf("%d bytes are cached, of %d at most", got, most)
		}
	}
	want := fill(t, busy, 2000, 1000)
	if got := cachedBytes(busy); got < limit/2 {
		t.Errorf("the busy log has %d bytes of %d", got, limit)
	}
	for i, l := range idle {
		if got := cachedBytes(l); got == 0 || got > tailKept || cap(l.tail.entries) > 8 {
			t.Errorf("idle log %d has %d bytes, and room for %d entries", i, got, cap(l.tail.entries))
		}
	}
	if got, err := contents(busy); err != nil || compareEntries(got[100:], want) != nil {
		t.Errorf("the entries differ from those that were stored (%v)", err)
	}
}

// However entries leave a cache, the budget gets their bytes back.
func TestTailBudgetIsGivenBack(t *testing.T) {
	budget := NewTailBudget(64 << 10)
	var wg sync.WaitGroup
	for _, l := range budgetedLogs(t, budget, 8) {
		wg.Go(func() {
			for range 10 {
				fill(t, l, 30, 1000)
				last, _ := l.LastIndex()
				if err := l.DeleteRange(last-5, last); err != nil {
					t.Error(err)
				}
			}
			l.Close()
		})
	}
	wg.Wait()
	if used := budget.used.Load(); used != 0 || len(budget.logs) > 0 {
		t.Errorf("%d bytes are still counted, of %d logs", used, len(budget.logs))
	}
}

func TestUnneededEntriesLeaveTheTail(t *testing.T) {
	l := budgetedLogs(t, NewTailBudget(1<<30), 1)[0]
	want := fill(t, l, 100, 1000)
	l.Unneeded(60)
	want = append(want, fill(t, l, 1, 1000)...)
	if l.tail.get(60) != nil || l.tail.get(61) == nil {
		t.Errorf("the cache begins with entry %d", l.tail.live()[0].log.Index)
	}
	l.Unneeded(101)
	want = append(want, fill(t, l, 1, 1000)...)
	if got := cachedBytes(l); got > 2*tailKept || l.tail.get(101) == nil {
		t.Errorf("%d bytes are cached", got)
	}
	if got, err := contents(l); err != nil || compareEntries(got, want) != nil {
		t.Errorf("the entries differ from those that were stored (%v)", err)
	}
}

// Sealed segments count against the budget of all logs, however many logs are read.
func TestSealedSegmentsShareTheBudget(t *testing.T) {
	const logs, files = 12, 8
	fs, budget := &countingFS{FS: newMem(t)}, NewTailBudget(2*files*fileCostMin)
	t.Cleanup(func() {
		if used, _ := budget.Used(); used != 0 || fs.open.Load() != 0 {
			t.Errorf("closed logs hold %d bytes and %d files", used, fs.open.Load())
		}
	})
	var wg sync.WaitGroup
	for i := range logs {
		opts := testOptions(fs)
		opts.Dir, opts.TailBudget = fmt.Sprint(testDir, i), budget
		l := mustOpen(t, opts)
		t.Cleanup(func() { l.Close() })
		wg.Go(func() {
			want := fill(t, l, 20, 2000)
			waitIndexes(l)
			mustContain(t, l, want)
		})
	}
	wg.Wait()
	if n := fs.open.Load() - logs; n > files || n <= filesKept {
		t.Errorf("%d sealed segments are open, want about %d", n, files)
	}
	budget.Squeeze(true)
	if n := fs.open.Load() - logs; n != filesKept {
		t.Errorf("%d sealed segments are open while memory is short", n)
	}
}

func TestSqueezedBudgetShrinksAndRecovers(t *testing.T) {
	const size = 256 << 10
	budget := NewTailBudget(size)
	l := budgetedLogs(t, budget, 1)[0]
	for range 2 {
		fill(t, l, 170, 1000)
		if used, _ := budget.Used(); used < size/2 {
			t.Errorf("%d bytes are cached, of %d", used, size)
		}
		budget.Squeeze(true)
		if used, _ := budget.Used(); used > size/squeezeFactor {
			t.Errorf("%d bytes are cached while memory is short", used)
		}
		budget.Squeeze(false)
	}
}
