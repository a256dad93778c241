package disksched

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	kib, mib = 1 << 10, 1 << 20
	ms       = time.Millisecond
)

// disk describes a disk that serves requests in order. A cloud volume saves unused capacity for a burst.
type disk struct {
	bytesPerSecond float64
	latency, burst time.Duration
}

var (
	smallVolume = disk{25 * mib, ms, 250 * ms}
	gp3         = disk{125 * mib, ms, 250 * ms}
	noBurst     = disk{125 * mib, ms, 0}
	nvme        = disk{1000 * mib, ms / 10, 0}
)

// model runs loads on a disk and a virtual clock.
type model struct {
	*Scheduler
	disk
	running sync.WaitGroup

	state     sync.Mutex
	free      time.Time
	latencies []time.Duration
}

func onDisk(t *testing.T, d disk, test func(*testing.T, *model)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		m := &model{Scheduler: New(ctx, nil), disk: d}
		defer m.running.Wait()
		defer cancel()
		test(t, m)
	})
}

func (m *model) transfer(bytes int64) {
	m.state.Lock()
	if earliest := time.Now().Add(-m.burst); m.free.Before(earliest) {
		m.free = earliest
	}
	m.free = m.free.Add(time.Duration(float64(bytes) / m.bytesPerSecond * float64(time.Second)))
	wait := max(time.Until(m.free), 0)
	m.state.Unlock()
	time.Sleep(wait + m.latency)
}

func (m *model) repeat(f func()) (stop func()) {
	ctx, stop := context.WithCancel(m.ctx)
	m.running.Go(func() {
		for ctx.Err() == nil {
			f()
		}
	})
	return stop
}

// commits starts commits, with a pause between them. delay is what each takes besides the disk's time, and may be nil.
func (m *model) commits(bytes int64, pause time.Duration, delay func() time.Duration) (stop func()) {
	return m.repeat(func() {
		began := time.Now()
		_ = m.Commit(func() error {
			m.transfer(bytes)
			if delay != nil {
				time.Sleep(delay())
			}
			return nil
		})
		m.state.Lock()
		m.latencies = append(m.latencies, time.Since(began))
		m.state.Unlock()
		time.Sleep(pause)
	})
}

func (m *model) lightLoad() { m.commits(6*kib, 2*ms, nil) }

func (m *model) work(w raftlog.Work, streams int, bytes int64) {
	for range streams {
		m.repeat(func() {
			m.Wait(w, nil, m.depth.run(func() int64 {
				m.transfer(bytes)
				return bytes
			}))
		})
	}
}

func (m *model) replay() { m.work(raftlog.WorkRead, 20, 128*kib) }

type result struct {
	shares   [classes]float64 // of the disk's bandwidth
	p50, p99 time.Duration    // of commits
}

func (m *model) measure(t *testing.T, d time.Duration) (r result) {
	m.state.Lock()
	m.latencies = nil
	m.state.Unlock()
	before := m.Usage()
	time.Sleep(d)
	for w, after := range m.Usage() {
		r.shares[w] = float64(after.Bytes-before[w].Bytes) / d.Seconds() / m.bytesPerSecond
	}
	m.state.Lock()
	defer m.state.Unlock()
	if n := len(m.latencies); n > 0 {
		slices.Sort(m.latencies)
		r.p50, r.p99 = m.latencies[n/2], m.latencies[n*99/100]
	}
	t.Logf("shares %.2f, p50 %v, p99 %v", r.shares, r.p50, r.p99)
	return r
}
