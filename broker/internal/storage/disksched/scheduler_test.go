package disksched

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func expectTimelyCommits(t *testing.T, m *model) {
	t.Helper()
	if r := m.measure(t, 10*time.Second); r.p50 > 6*ms || r.p99 > 25*ms || r.shares[raftlog.WorkRead] < 0.7 {
		t.Error("commits are late, or the replay is slow")
	}
}

func TestCommitsComeFirst(t *testing.T) {
	for name, d := range map[string]disk{"small volume": smallVolume, "gp3": gp3, "no burst": noBurst} {
		t.Run(name+"/the load begins first", func(t *testing.T) {
			onDisk(t, d, func(t *testing.T, m *model) {
				m.lightLoad()
				time.Sleep(time.Second)
				m.replay()
				expectTimelyCommits(t, m)
			})
		})
		t.Run(name+"/the replay begins first", func(t *testing.T) {
			onDisk(t, d, func(t *testing.T, m *model) {
				m.replay()
				time.Sleep(3 * time.Second)
				if waited := m.Usage()[raftlog.WorkRead].Waited; waited > 0 {
					t.Errorf("the replay has waited for %v on a disk without commits", waited)
				}
				m.lightLoad()
				expectTimelyCommits(t, m)
			})
		})
	}
}

// Commits that are rare, or that saturate the disk themselves, are protected too.
func TestOtherLoadsOnAVolume(t *testing.T) {
	for name, c := range map[string]struct {
		writers    int
		bytes      int64
		pause, p50 time.Duration
		share      float64
	}{
		"two commits a second":    {1, 6 * kib, 500 * ms, 6 * ms, 0.85},
		"twenty commits a second": {1, 6 * kib, 50 * ms, 6 * ms, 0.85},
		"bulk writers":            {4, mib, 0, 230 * ms, 0.2}, // 160 ms alone, and 260 ms beside a free replay
	} {
		t.Run(name, func(t *testing.T) {
			onDisk(t, smallVolume, func(t *testing.T, m *model) {
				for range c.writers {
					m.commits(c.bytes, c.pause, nil)
				}
				time.Sleep(3 * time.Second)
				m.replay()
				if r := m.measure(t, 30*time.Second); r.p50 > c.p50 || r.shares[raftlog.WorkRead] < c.share {
					t.Error("commits are late, or the replay is slow")
				}
			})
		})
	}
}

// The first reads of all partitions reach the disk together. They must not keep its queue that long.
func TestQueueIsShortBeforeTheThrottle(t *testing.T) {
	onDisk(t, smallVolume, func(t *testing.T, m *model) {
		m.lightLoad()
		time.Sleep(time.Second)
		m.work(raftlog.WorkRead, 33, 256*kib) // 330 ms
		if m.measure(t, time.Second).p99 > 150*ms {
			t.Error("commits wait behind all readers")
		}
	})
}

// The disk's queue is still long when a fetch has ended. The commits behind it do not have their usual latency.
func TestPauseBetweenFetchesIsNoEvidence(t *testing.T) {
	var c control
	now := time.Now()
	for _, achieved := range []float64{25 * mib, 25 * mib, 0, 0, 25 * mib} {
		now = now.Add(200 * ms)
		c.observe(round{end: now, commits: 3, fastest: 100 * ms, median: 100 * ms, high: 100 * ms, achieved: achieved})
	}
	if c.probe == nil || c.usual != 0 {
		t.Errorf("%+v", c)
	}
}

func TestLatencyOfAPastLoadIsForgotten(t *testing.T) {
	onDisk(t, smallVolume, func(t *testing.T, m *model) {
		stop := m.commits(4*mib, 0, nil)
		time.Sleep(3 * time.Second)
		stop()
		m.replay()
		m.lightLoad()
		time.Sleep(6 * time.Second)
		expectTimelyCommits(t, m)
	})
}

func TestRateReturnsIfSyncsSlowDownByThemselves(t *testing.T) {
	onDisk(t, gp3, func(t *testing.T, m *model) {
		stop := m.commits(6*kib, 2*ms, nil)
		m.work(raftlog.WorkRead, 3, 128*kib) // too little to delay a commit
		time.Sleep(2 * time.Second)
		stop()
		m.commits(6*kib, 2*ms, func() time.Duration { return 30 * ms })
		time.Sleep(2 * time.Second)
		if m.measure(t, 5*time.Second).shares[raftlog.WorkRead] < 0.9 {
			t.Error("the replay is still throttled")
		}
	})
}

func TestLimitsReadsOnlyAtTheLimit(t *testing.T) {
	for d, want := range map[disk]bool{smallVolume: true, nvme: false} {
		onDisk(t, d, func(t *testing.T, m *model) {
			stop := m.commits(6*kib, 2*ms, nil)
			m.work(raftlog.WorkRead, 8, 256*kib)
			time.Sleep(4 * time.Second)
			if m.LimitsReads() != want {
				t.Errorf("%+v: want %v", d, want)
			}
			stop()
			time.Sleep(2 * idleAfter)
			if m.LimitsReads() {
				t.Errorf("%+v: reads are limited without commits", d)
			}
		})
	}
}

func TestNoClassStarves(t *testing.T) {
	onDisk(t, gp3, func(t *testing.T, m *model) {
		for range 4 { // they saturate the disk
			m.commits(mib, 0, nil)
		}
		time.Sleep(2 * time.Second)
		m.work(raftlog.WorkRead, 40, 128*kib)
		for w := raftlog.WorkRebuild; int(w) < classes; w++ {
			m.work(w, 1, 256*kib)
		}
		total := 0.0
		for w, share := range m.measure(t, 20*time.Second).shares {
			total += share
			if share < 0.02 {
				t.Errorf("%s starves", names[w])
			}
		}
		if total > 0.4 {
			t.Errorf("background work takes %.2f of a saturated disk", total)
		}
	})
}

func TestWorkGoesOnWhileACommitHangs(t *testing.T) {
	onDisk(t, smallVolume, func(t *testing.T, m *model) {
		stop := m.commits(6*kib, 2*ms, nil)
		m.replay()
		time.Sleep(4 * time.Second) // a throttle begins
		stop()
		m.commits(kib, 0, func() time.Duration { return time.Hour })
		time.Sleep(time.Second)
		rate := m.measure(t, 4*time.Second).shares[raftlog.WorkRead] * m.bytesPerSecond
		if rate < 0.9*rateMin || rate > 1.1*rateMin {
			t.Errorf("%.0f bytes per second", rate)
		}
		time.Sleep(throttleLasts)
		if m.measure(t, time.Second).shares[raftlog.WorkRead] < 0.9 {
			t.Error("the throttle has not expired")
		}
	})
}

func TestHangingReadDelaysNoOther(t *testing.T) {
	onDisk(t, smallVolume, func(t *testing.T, m *model) {
		m.meter = func(read func()) int64 {
			read()
			return mib
		}
		m.repeat(func() { m.Read(raftlog.WorkRead, nil, func() { <-m.ctx.Done() }) })
		m.lightLoad()
		m.replay()
		expectTimelyCommits(t, m)
	})
}

func TestWhoWaits(t *testing.T) {
	for name, c := range map[string]struct {
		fromDisk          int64
		urgentAfter, want time.Duration
	}{
		"cached":         {0, time.Hour, 0},
		"urgent":         {mib, 0, 0},
		"becomes urgent": {mib, 2 * pollEvery, 2 * pollEvery},
		"other":          {mib, time.Hour, waitMax},
	} {
		t.Run(name, func(t *testing.T) {
			onDisk(t, smallVolume, func(t *testing.T, m *model) {
				m.lightLoad()
				m.replay()
				time.Sleep(4 * time.Second) // a throttle begins
				m.Wait(raftlog.WorkScrub, nil, 1<<40)
				m.meter = func(func()) int64 { return c.fromDisk }
				began := time.Now()
				m.Read(raftlog.WorkRebuild, func() bool { return time.Since(began) >= c.urgentAfter }, nil)
				if waited := time.Since(began); waited != c.want {
					t.Errorf("waited for %v, want %v", waited, c.want)
				}
			})
		})
	}
}

// directDisk has files whose direct writes wait for the model's disk, and whose syncs do not.
type directDisk struct {
	vfs.FS
	vfs.File
	m *model
}

func (d directDisk) OpenFile(string) (vfs.File, error)   { return d, nil }
func (d directDisk) OpenDirect(string) (vfs.File, error) { return d, nil }
func (directDisk) Datasync() error                       { return nil }

func (d directDisk) WriteAt(b []byte, _ int64) (int, error) {
	d.m.transfer(int64(len(b)))
	return len(b), nil
}

func TestDirectWriteIsPartOfItsCommit(t *testing.T) {
	onDisk(t, smallVolume, func(t *testing.T, m *model) {
		fsys := m.JournalFS(directDisk{m: m})
		file, _ := fsys.OpenFile("journal")
		direct, _ := fsys.(vfs.DirectFS).OpenDirect("journal")
		_, _ = direct.WriteAt(make([]byte, 4*kib), 0)
		_ = file.Datasync()
		if got := m.Scheduler.latencies; !slices.Equal(got, []time.Duration{m.latency}) || m.committing != 0 {
			t.Errorf("%+v, with %d commits under way", got, m.committing)
		}
	})
}
