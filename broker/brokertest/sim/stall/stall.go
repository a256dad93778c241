// Package stall has goroutines of a simulation stand still at locks, as they do on a busy machine.
//
// On a virtual clock a goroutine takes no time from one step to the next. So nothing ever happens between two of its
// steps that takes time: no call ends, no leader changes. scripts/verify/stalls makes a build in which the mutexes of
// brokers and clients are those of this package. In each run some of the places that lock or unlock one are slow, like
// the BUGGIFY points of FoundationDB (Zhou et al., SIGMOD 2021, section 4). In other builds the package does nothing.
package stall

import (
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"path"
	"runtime"
	"slices"
	"sync"
	"time"
)

// climate says how many places are slow in a run, and how slow. All stalls of one place are equally long.
type climate struct {
	share             float64 // of all places
	shortest, longest time.Duration
}

// climates have stalls that outlast a round trip, an election, and the timeouts between brokers.
var climates = []climate{
	{0.3, 100 * time.Microsecond, 20 * time.Millisecond},
	{0.08, 10 * time.Millisecond, 300 * time.Millisecond},
	{0.015, 300 * time.Millisecond, 4 * time.Second},
}

// rest is how many times as long as a stall its place is quick afterwards. So a place that is passed seldom stalls
// often, and one that each record passes does not stop the cluster.
const rest = 3

// place is a line that locks or unlocks.
type place struct {
	name   string
	stall  time.Duration // 0: it is not slow
	next   time.Time     // it is quick until then
	stalls int
}

var run struct {
	sync.Mutex
	seed   uint64
	places map[uintptr]*place // nil before Begin
}

// Begin makes places slow. Which ones, and how slow, depends on the seed and on their files and lines.
func Begin(seed uint64) {
	run.Lock()
	defer run.Unlock()
	run.seed, run.places = seed, map[uintptr]*place{}
}

// Report has a line for each place that has stalled since Begin.
func Report() (lines []string) {
	run.Lock()
	defer run.Unlock()
	for _, p := range run.places {
		if p.stalls > 0 {
			lines = append(lines, fmt.Sprintf("%s stalled %d times for %v", p.name, p.stalls, p.stall))
		}
	}
	slices.Sort(lines)
	return lines
}

// maybe stalls the caller of its caller.
func maybe() {
	var pc [1]uintptr
	runtime.Callers(3, pc[:])
	time.Sleep(stallAt(pc[0]))
}

func stallAt(pc uintptr) time.Duration {
	run.Lock()
	defer run.Unlock()
	if run.places == nil {
		return 0
	}
	p := run.places[pc]
	if p == nil {
		p = newPlace(pc, run.seed)
		run.places[pc] = p
	}
	if p.stall == 0 || time.Now().Before(p.next) || rand.IntN(2) == 0 {
		return 0
	}
	p.next, p.stalls = time.Now().Add(rest*p.stall), p.stalls+1
	return p.stall
}

func newPlace(pc uintptr, seed uint64) *place {
	frame, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	dir, file := path.Split(frame.File)
	p := &place{name: fmt.Sprintf("%s/%s:%d", path.Base(dir), file, frame.Line)}
	h := fnv.New64a()
	h.Write([]byte(p.name))
	c := climates[rand.New(rand.NewPCG(seed, 0)).IntN(len(climates))]
	if rng := rand.New(rand.NewPCG(seed, h.Sum64())); rng.Float64() < c.share {
		p.stall = c.shortest * time.Duration(math.Pow(float64(c.longest/c.shortest), rng.Float64()))
	}
	return p
}

// Mutex stands in for sync.Mutex.
type Mutex = RWMutex

// RWMutex stands in for sync.RWMutex. It may stall before it locks, and after it has unlocked. The virtual clock goes
// on while goroutines wait for it, which it does not with those of package sync.
type RWMutex struct {
	mu      sync.Mutex
	changed sync.Cond
	readers int
	writers int // that have the lock or wait for it; no reader gets it before them
	locked  bool
}

// Lock is that of sync.RWMutex.
func (m *RWMutex) Lock() {
	maybe()
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.writers++; m.locked || m.readers > 0; {
		m.wait()
	}
	m.locked = true
}

// TryLock is that of sync.RWMutex.
func (m *RWMutex) TryLock() bool {
	maybe()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writers > 0 || m.readers > 0 {
		return false
	}
	m.writers, m.locked = 1, true
	return true
}

// RLock is that of sync.RWMutex.
func (m *RWMutex) RLock() {
	maybe()
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.writers > 0 {
		m.wait()
	}
	m.readers++
}

// Unlock is that of sync.RWMutex.
func (m *RWMutex) Unlock() {
	m.mu.Lock()
	m.locked = false
	m.writers--
	m.release()
	maybe()
}

// RUnlock is that of sync.RWMutex.
func (m *RWMutex) RUnlock() {
	m.mu.Lock()
	m.readers--
	m.release()
	maybe()
}

func (m *RWMutex) wait() {
	if m.changed.L == nil {
		m.changed.L = &m.mu
	}
	m.changed.Wait()
}

// release unlocks mu, and has all who wait look again.
func (m *RWMutex) release() {
	defer m.mu.Unlock()
	if m.writers < 0 || m.readers < 0 {
		panic("unlock of an unlocked mutex")
	}
	m.changed.Broadcast()
}

// Once stands in for sync.Once, whose function would stop the clock if it stalled while others wait for it.
type Once struct {
	mu   Mutex
	done bool
}

// Do is that of sync.Once.
func (o *Once) Do(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.done {
		o.done = true
		f()
	}
}
