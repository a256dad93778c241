package scalesim

import (
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// quantum is the resolution of the simulation. Events that share an instant are much cheaper to simulate.
	quantum = 100 * time.Microsecond
	// timeSlice is how long a computation keeps a core from others.
	timeSlice = time.Millisecond
)

func sleepUntil(t time.Time) { time.Sleep(time.Until(t.Round(quantum))) }

// servers are cores or network interfaces, which serve requests in order of arrival.
type servers struct {
	mu   sync.Mutex
	free []time.Time
}

// reserve occupies a server for d, and returns when that ends.
func (s *servers) reserve(d time.Duration) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := &s.free[slices.Index(s.free, slices.MinFunc(s.free, time.Time.Compare))]
	*first = later(*first, time.Now()).Add(d)
	return *first
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// processor is the cores of a machine.
type processor struct {
	servers
	// turns admits one replica's work per core, so that messages do not wait behind thousands of replicas.
	turns chan struct{}
}

func newProcessor(cores int) *processor {
	return &processor{servers: servers{free: make([]time.Time, cores)}, turns: make(chan struct{}, cores)}
}

// charge occupies a core without waiting for it.
func (h *host) charge(d time.Duration) time.Time {
	h.busy.Add(int64(d))
	return h.cpu.reserve(d)
}

// compute waits until the host has spent d of processor time.
func (h *host) compute(d time.Duration) {
	for ; d > 0; d -= timeSlice {
		sleepUntil(h.charge(min(d, timeSlice)))
	}
}

// computeInTurn is compute for the work of replicas.
func (h *host) computeInTurn(d time.Duration) {
	h.cpu.turns <- struct{}{}
	h.compute(d)
	<-h.cpu.turns
}

// threadTime is the real processor time of the calling thread.
func threadTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
		panic(err)
	}
	return time.Duration(t.Nano())
}

func (c *Costs) scaled(d time.Duration) time.Duration { return time.Duration(c.Measured * float64(d)) }

// measure runs f, and returns the processor time to charge for it.
func (c *Costs) measure(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := threadTime()
	f()
	return c.scaled(threadTime() - before)
}
