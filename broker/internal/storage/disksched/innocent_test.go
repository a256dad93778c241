package disksched

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/raftlog"
)

// pauses are those between the commits of light loads.
var pauses = []time.Duration{2 * ms, 20 * ms, 100 * ms, 500 * ms, 900 * ms, 10 * time.Second}

// streams keeps a fast disk busy with few events of the virtual clock.
func (m *model) streams(w raftlog.Work) { m.work(w, 2, 2*mib) }

// Work that does not cause the delays of commits keeps its throughput, from its first second on.
func TestInnocentWork(t *testing.T) {
	type delay func(*rand.Rand) time.Duration
	constant := func(d time.Duration) delay { return func(*rand.Rand) time.Duration { return d } }
	exponential := func(mean time.Duration) delay {
		return func(r *rand.Rand) time.Duration { return time.Duration(r.ExpFloat64() * float64(mean)) }
	}
	stalls := func(*rand.Rand) time.Duration {
		if time.Now().UnixMilli()%2000 < 400 {
			return 20 * ms
		}
		return 0
	}
	for name, delay := range map[string]delay{
		"fast disk": constant(0), "slow syncs": constant(30 * ms), "very slow syncs": constant(150 * ms),
		"busy processor": exponential(3 * ms), "overloaded processor": exponential(30 * ms),
		"a stall every two seconds": stalls,
	} {
		for _, pause := range pauses {
			t.Run(fmt.Sprint(name, "/", pause), func(t *testing.T) {
				onDisk(t, nvme, func(t *testing.T, m *model) {
					random := rand.New(rand.NewPCG(1, 2))
					m.commits(6*kib, pause, func() time.Duration { return delay(random) })
					time.Sleep(3 * time.Second)
					m.streams(raftlog.WorkRead)
					for _, d := range []time.Duration{2 * time.Second, 12 * time.Second} {
						if m.measure(t, d).shares[raftlog.WorkRead] < 0.9 {
							t.Errorf("the replay gets less than 0.9 in the next %v", d)
						}
					}
				})
			})
		}
	}
}

func TestNoClassWaitsOnAFastDisk(t *testing.T) {
	for w := range raftlog.Work(classes) {
		onDisk(t, nvme, func(t *testing.T, m *model) {
			m.streams(w) // before the usual latency is known
			m.commits(6*kib, 100*ms, nil)
			time.Sleep(2 * time.Second)
			if used := m.Usage()[w]; used.Waited > 0 || m.LimitsReads() {
				t.Errorf("%+v", used)
			}
		})
	}
}

func TestManyReadersKeepAFastDiskBusy(t *testing.T) {
	for _, d := range []disk{nvme, {1000 * mib, 2 * ms, 0}} {
		onDisk(t, d, func(t *testing.T, m *model) {
			m.commits(6*kib, 100*ms, nil)
			m.work(raftlog.WorkRead, 33, 256*kib)
			if m.measure(t, 2*time.Second).shares[raftlog.WorkRead] < 0.9 {
				t.Errorf("%+v: the replay is slow", d)
			}
		})
	}
}

// Erratic syncs sometimes look like a queue in the disk. Such an error must stay small.
func TestErraticSyncs(t *testing.T) {
	onDisk(t, nvme, func(t *testing.T, m *model) {
		random := rand.New(rand.NewPCG(1, 2))
		m.commits(6*kib, 20*ms, func() time.Duration { return time.Duration(random.Int64N(int64(40 * ms))) })
		m.streams(raftlog.WorkRead)
		if m.measure(t, time.Minute).shares[raftlog.WorkRead] < 0.85 {
			t.Error("the replay is slow")
		}
	})
}

func TestThrottleEndsWithItsReason(t *testing.T) {
	for _, pause := range pauses {
		t.Run(pause.String(), func(t *testing.T) {
			onDisk(t, smallVolume, func(t *testing.T, m *model) {
				stop := m.commits(6*kib, 2*ms, nil)
				m.work(raftlog.WorkRead, 2, mib)
				time.Sleep(4 * time.Second)
				if !m.LimitsReads() {
					t.Fatal("there is no throttle")
				}
				stop()
				m.state.Lock()
				m.bytesPerSecond = nvme.bytesPerSecond
				m.state.Unlock()
				m.commits(6*kib, pause, nil)
				time.Sleep(throttleLasts)
				if m.measure(t, time.Second).shares[raftlog.WorkRead] < 0.9 || m.LimitsReads() {
					t.Error("the throttle goes on")
				}
			})
		})
	}
}
