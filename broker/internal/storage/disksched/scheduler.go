package disksched

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	// idleAfter is the time without commits after which background work is unlimited.
	idleAfter = time.Second
	// burst is the time for which unused rate is saved.
	burst = 10 * time.Millisecond
	// waitMax is well below the timeouts of fetches and of replication.
	waitMax = 2 * time.Second
	// pollEvery is how often waiting work is asked whether it has become urgent.
	pollEvery = 50 * time.Millisecond
)

// needlessThrottle begins a throttle as if commits had been late at needlessRate.
var needlessThrottle = buggify.New("disk-throttle", 64)

const needlessRate = 64 << 20

// Meter runs a read, and returns the bytes that were requested from the disk for it.
type Meter func(read func()) int64

// Scheduler implements raftlog.Scheduler for one disk.
type Scheduler struct {
	ctx   context.Context
	meter Meter

	mu      sync.Mutex
	control control
	depth   depth
	queue   queue
	usage   [classes]Usage
	timer   *time.Timer

	// These describe the current round.
	began     time.Time
	latencies []time.Duration
	bytes     int64

	credit   float64 // bytes; work goes on while it is not negative
	credited time.Time

	read time.Time // the last read from the disk

	committing int
	wasLate    bool      // the last commit
	progress   time.Time // when a commit last ended, or began as the only one
}

// New returns a scheduler that delays work until ctx ends. Without a meter, all reads count as cached.
func New(ctx context.Context, meter Meter) *Scheduler {
	now := time.Now()
	return &Scheduler{ctx: ctx, meter: meter, began: now, credited: now}
}

// Commit implements raftlog.Scheduler.
func (s *Scheduler) Commit(sync func() error) error {
	defer s.endCommit(s.beginCommit(), true)
	return sync()
}

// Begin notes a commit of several syncs, whose latency cannot be compared with that of others. Throttled work yields
// while it is overdue. The caller must call end once.
func (s *Scheduler) Begin() (end func()) {
	began := s.beginCommit()
	return func() { s.endCommit(began, false) }
}

func (s *Scheduler) beginCommit() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.advance()
	if s.committing == 0 {
		s.progress = now
	}
	s.committing++
	return now
}

// endCommit notes the latency only if the commit is complete.
func (s *Scheduler) endCommit(began time.Time, complete bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.advance()
	s.committing--
	s.progress = now
	if !complete {
		return
	}
	took := now.Sub(began)
	s.wasLate = took > s.control.target(now)
	if !s.control.counts(began) {
		s.beginRound(now)
		return
	}
	s.latencies = append(s.latencies, took)
	if now.Sub(s.began) >= s.control.roundTime(len(s.latencies)) {
		s.endRound(now)
		s.dispatch(now, 0)
	}
}

func (s *Scheduler) beginRound(now time.Time) {
	s.began, s.latencies, s.bytes = now, s.latencies[:0], 0
}

func (s *Scheduler) endRound(now time.Time) {
	slices.Sort(s.latencies)
	n := len(s.latencies)
	s.control.observe(round{end: now, commits: n, fastest: s.latencies[0], median: s.latencies[(n-1)/2],
		high: s.latencies[3*n/4], achieved: float64(s.bytes) / now.Sub(s.began).Seconds()})
	s.beginRound(now)
}

// Read implements raftlog.Scheduler.
func (s *Scheduler) Read(w raftlog.Work, urgent func() bool, read func()) {
	if s.meter == nil {
		read()
		return
	}
	s.Wait(w, urgent, s.depth.run(func() int64 { return s.meter(read) }))
}

// Wait implements raftlog.Scheduler.
func (s *Scheduler) Wait(w raftlog.Work, urgent func() bool, bytes int64) {
	if bytes <= 0 {
		return
	}
	waiting := s.enqueue(w, bytes)
	if waiting == nil {
		return
	}
	began := time.Now()
	defer s.leave(waiting, began)
	poll := time.NewTicker(pollEvery)
	defer poll.Stop()
	for time.Since(began) < waitMax && (urgent == nil || !urgent()) {
		select {
		case <-waiting.released:
			return
		case <-s.ctx.Done():
			return
		case <-poll.C:
		}
	}
}

// enqueue returns nil if the work may go on at once.
func (s *Scheduler) enqueue(w raftlog.Work, bytes int64) *waiter {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.advance()
	s.usage[w].Bytes += bytes
	s.bytes += bytes
	if w == raftlog.WorkRead {
		s.read = now
	}
	s.depth.note(now)
	if needlessThrottle.Fires() {
		s.control.throttle = throttle{diskLimit: needlessRate, began: now}
	}
	_, limited := s.control.limit(now)
	room := s.depth.room(s.control.usual)
	mayGoOn := room > 0 || w != raftlog.WorkRead || s.idle(now) // only replays have many readers
	if !limited && mayGoOn {
		// The work keeps its turn. If all readers took turns, the kernel's read-ahead would fill the disk's queue.
		s.dispatch(now, room-1)
		return nil
	}
	if limited && s.queue.empty() && s.credit >= 0 {
		s.credit -= float64(bytes)
		return nil
	}
	waiting := s.queue.push(w, bytes)
	s.dispatch(now, 0)
	return waiting
}

func (s *Scheduler) leave(w *waiter, began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue.remove(w)
	s.usage[w.work].Waited += time.Since(began)
}

// LimitsReads reports whether consumers read more from the disk than commits allow. A consumer should then start one
// read at a time. More would be no faster, and would reach the disk together, because a read waits after its I/O.
func (s *Scheduler) LimitsReads() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.advance()
	_, limited := s.control.limit(now)
	return limited && now.Sub(s.read) < waitMax
}

func (s *Scheduler) idle(now time.Time) bool {
	return s.committing == 0 && now.Sub(s.progress) >= idleAfter
}

// patience is the time after which commits are overdue. One late commit is no evidence of a queue in the disk.
func (s *Scheduler) patience(now time.Time) time.Duration {
	if s.wasLate {
		return s.control.target(now)
	}
	return 3 * s.control.target(now)
}

// advance brings the credit up to the present, which it returns. While commits are overdue, a throttle's credit grows
// only at rateMin. That bounds the disk's queue in the rounds that the control needs to react.
func (s *Scheduler) advance() time.Time {
	now := time.Now()
	passed, overdue := now.Sub(s.credited), time.Duration(0)
	s.credited = now
	if s.idle(now) || s.control.probeExpired(now) {
		s.control.observeIdle(now)
		s.beginRound(now)
	}
	rate, limited := s.control.limit(now)
	if !limited {
		s.credit = 0
		return now
	}
	if s.committing > 0 {
		overdue = min(passed, max(now.Sub(s.progress)-s.patience(now), 0))
	}
	s.credit += rate*(passed-overdue).Seconds() + rateMin*overdue.Seconds()
	s.credit = min(s.credit, rate*burst.Seconds())
	return now
}

// dispatch releases the work for which there is credit, or without a throttle as many waiters as there is room for. It
// sets the timer for the rest.
func (s *Scheduler) dispatch(now time.Time, room int) {
	rate, limited := s.control.limit(now)
	if limited || s.idle(now) {
		room = s.queue.length
	}
	for ; room > 0 && !s.queue.empty() && (s.credit >= 0 || !limited); room-- {
		w := s.queue.pop()
		s.credit -= float64(w.bytes)
		close(w.released)
	}
	if s.queue.empty() {
		return
	}
	due := depthTime
	if limited {
		due = min(max(time.Duration(-s.credit/rate*float64(time.Second)), time.Millisecond), pollEvery)
	}
	if s.timer == nil {
		s.timer = time.AfterFunc(due, s.onTimer)
	} else {
		s.timer.Reset(due)
	}
}

func (s *Scheduler) onTimer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dispatch(s.advance(), max(s.depth.room(s.control.usual), 1)) // the reads under way may hang
}

// Usage has the totals of one class of work.
type Usage struct {
	Work   string
	Bytes  int64
	Waited time.Duration
}

// Usage returns the totals of all classes, indexed by raftlog.Work.
func (s *Scheduler) Usage() []Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.usage
	for w := range all {
		all[w].Work = names[w]
	}
	return all[:]
}
