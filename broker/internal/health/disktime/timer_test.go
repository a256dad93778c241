package disktime

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func after(timer *Timer, seconds int) (s Sample) {
	for range seconds {
		s = timer.Sample(time.Second)
	}
	return s
}

func TestOperationsUnderWay(t *testing.T) {
	for op, run := range map[vfs.Op]func(vfs.File){
		vfs.OpSync:  func(f vfs.File) { _ = f.Datasync() },
		vfs.OpWrite: func(f vfs.File) { _, _ = f.WriteAt([]byte("x"), 0) },
		vfs.OpRead:  func(f vfs.File) { _, _ = f.ReadAt(make([]byte, 1), 0) },
	} {
		synctest.Test(t, func(t *testing.T) {
			timer, disk, held := New(), vfs.NewFaulty(vfs.NewMem()), make(chan struct{})
			f, err := timer.FS(disk).Create("/a")
			if err != nil {
				t.Fatal(err)
			}
			stalled := func(when string, s Sample, want time.Duration) {
				t.Helper()
				if s.Stalled != want {
					t.Errorf("%v, %s: stalled for %v, want %v", op, when, s.Stalled, want)
				}
			}
			probe := func() {
				if err := timer.Probe(disk, "/probe"); err != nil {
					t.Error(err)
				}
			}
			stalled("idle", after(timer, 100), 0)
			disk.Add(vfs.Rule{Op: op, Glob: "a", Until: held})
			go run(f)
			<-time.After(time.Hour)
			stalled("after a pause of the process", after(timer, 1), 0)
			stalled("hanging", after(timer, 5), 5*time.Second)
			probe()
			stalled("while other syncs finish", after(timer, 1), 0)
			after(timer, 23)
			probe()
			want := Sample{Stalled: stuckAfter}
			if op == vfs.OpRead {
				want = Sample{StuckRead: stuckAfter}
			}
			if s := after(timer, 1); s.Stalled != want.Stalled || s.StuckRead != want.StuckRead {
				t.Errorf("%v, stuck: %+v, want %+v", op, s, want)
			}
			close(held)
			synctest.Wait()
			stalled("finished", after(timer, 1), 0)
		})
	}
}

func TestLatencyIgnoresSomeSlowSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timer := New()
		sync := func(probe bool, durations ...time.Duration) {
			for _, d := range durations {
				_ = timer.timeSync(func() error { <-time.After(d); return nil }, probe)
			}
		}
		sync(false, time.Second, time.Millisecond, time.Second)
		if s := after(timer, 1); s != (Sample{Latency: time.Millisecond, InUse: true}) {
			t.Errorf("in use: %+v", s)
		}
		if s := after(timer, window); s != (Sample{Idle: true}) {
			t.Errorf("idle: %+v", s)
		}
		sync(true, time.Second)
		if s := after(timer, 1); s != (Sample{Latency: time.Second}) {
			t.Errorf("probed: %+v", s)
		}
	})
}

func TestMemoryIsBounded(t *testing.T) {
	timer := New()
	for range 10 * intervalsMax {
		timer.Begin()
		timer.Sample(time.Second)
	}
	if s := after(timer, 1); len(timer.unfinished) > intervalsMax || s.Stalled != 10*intervalsMax*time.Second {
		t.Errorf("%d intervals, %+v", len(timer.unfinished), s)
	}
}
