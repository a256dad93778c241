package raftlog

import "testing"

func TestFileBudget(t *testing.T) {
	const extra = 3
	fs, budget := &countingFS{FS: newMem(t)}, NewFileBudget(extra*fileCostMin)
	opts := testOptions(fs)
	opts.TailCacheBytes = -1
	l := mustOpen(t, opts)
	fill(t, l, 60, 2000)
	waitIndexes(l)
	for range 2 {
		l.UseFileBudget(budget)
		if n := fs.open.Load(); n > filesKept+1 {
			t.Fatalf("%d files are open in an idle log", n)
		}
		if got, err := contents(l); err != nil || len(got) != 60 {
			t.Fatalf("%d entries, %v", len(got), err)
		}
		l.UseFileBudget(budget)
		if n := fs.open.Load(); n != filesKept+1+extra {
			t.Fatalf("%d files are open", n)
		}
	}
	if err := l.Close(); err != nil || budget.used.Load() != 0 {
		t.Fatalf("the budget was not returned: %v", err)
	}
}
