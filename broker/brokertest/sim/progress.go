package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/health"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// roundEvery is the longest pause between two rounds, in multiples of Plan.Pace. Rounds take much CPU time.
	roundEvery = 10
	// retryPause is an application's pause after an error.
	retryPause = 200 * milli
)

// prober is a client that repeats a small piece of work, a round, and measures how long each round takes. It has no
// timeout of its own: it tries again only when its client library returns an error.
type prober struct {
	kind   string
	home   *Node // the broker that it connects to first
	round  func(ctx context.Context, n int) error
	close  func()        // may be nil
	due    chan struct{} // asks for another round
	leased bool          // its connection has state, so a sick broker disconnects it last

	mu      sync.Mutex
	rounds  []timedRound
	lastErr error   // of the round that is under way
	first   failure // of all rounds
}

// failure is an attempt that has failed, unless err is nil.
type failure struct {
	err    error
	round  int
	at     time.Time
	waited time.Duration
}

func (p *prober) firstFailure() failure {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.first
}

// timedRound is one round with all its retries. end is zero while it is under way.
type timedRound struct{ start, end time.Time }

func (t timedRound) took() time.Duration {
	if t.end.IsZero() {
		return time.Since(t.start)
	}
	return t.end.Sub(t.start)
}

func (p *prober) String() string { return fmt.Sprintf("%s of broker %d", p.kind, p.home.ID) }

func (p *prober) run(ctx context.Context, pause time.Duration) {
	if p.close != nil {
		defer p.close()
	}
	for n := 0; ; n++ {
		select {
		case <-p.due:
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		p.mu.Lock()
		p.rounds = append(p.rounds, timedRound{start: time.Now()})
		p.mu.Unlock()
		for !p.attempt(ctx, n) {
			if sleep(ctx, retryPause) != nil {
				return
			}
		}
	}
}

func (p *prober) attempt(ctx context.Context, n int) (succeeded bool) {
	err := p.round(ctx, n)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastErr = err
	if p.first.err == nil {
		p.first = failure{err: err, round: n, at: time.Now(), waited: p.rounds[n].took()}
	}
	if err == nil {
		p.rounds[n].end = time.Now()
	}
	return err == nil
}

// latencies are the durations, in ascending order, of the rounds that were under way at a time or began later.
func (p *prober) latencies(since time.Time) (sorted []time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.rounds {
		if t.end.IsZero() || t.end.After(since) {
			sorted = append(sorted, t.took())
		}
	}
	slices.Sort(sorted)
	return sorted
}

// completed returns nil once a round that began after a time has succeeded.
func (p *prober) completed(since time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.ContainsFunc(p.rounds, func(t timedRound) bool { return !t.start.Before(since) && !t.end.IsZero() }) {
		return nil
	}
	return errors.Join(fmt.Errorf("the %s has completed no round", p), p.lastErr)
}

// stalled returns an error if a round has taken longer than the limit since a time.
func (p *prober) stalled(since time.Time, limit time.Duration) error {
	limit += health.ClientGrace
	if p.leased {
		limit = max(limit, 25*second) // a broker that is cut off keeps its MQTT lease for 20 s
	}
	all := p.latencies(since)
	if len(all) == 0 || slices.Max(all) <= limit {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	took := slices.Max(all).Round(milli)
	return errors.Join(fmt.Errorf("the %s has waited for %s; the limit is %s", p, took, limit), p.lastErr)
}

// keptState returns an error if the prober's connection has state, and has ever failed.
func (p *prober) keptState() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leased && p.first.err != nil {
		return fmt.Errorf("the %s has lost its connection: %w", p, p.first.err)
	}
	return nil
}

// probers are all probers of one fault.
type probers struct {
	all    []*prober
	pause  time.Duration
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

func newProbers(pace time.Duration) *probers {
	ctx, cancel := context.WithCancel(context.Background())
	return &probers{pause: roundEvery * pace, ctx: ctx, cancel: cancel}
}

func (ps *probers) start(more ...*prober) {
	for _, p := range more {
		p.due = make(chan struct{}, 1)
		ps.all = append(ps.all, p)
		ps.wg.Go(func() { p.run(ps.ctx, ps.pause) })
	}
}

// beginRound makes each prober begin a round, as soon as it has completed the present one.
func (ps *probers) beginRound() {
	for _, p := range ps.all {
		wake.Up(p.due)
	}
}

func (ps *probers) stop() {
	ps.cancel()
	ps.wg.Wait()
}

func (ps *probers) check(f func(*prober) error) (err error) {
	for _, p := range ps.all {
		err = errors.Join(err, f(p))
	}
	return err
}

func (ps *probers) completed(since time.Time) error {
	return ps.check(func(p *prober) error { return p.completed(since) })
}

// medians are the median latencies since a time.
func (ps *probers) medians(since time.Time) map[*prober]time.Duration {
	medians := map[*prober]time.Duration{}
	for _, p := range ps.all {
		if all := p.latencies(since); len(all) > 0 {
			medians[p] = all[len(all)/2]
		}
	}
	return medians
}

// noteWaits adds the longest round of each kind of prober to Result.Waits.
func (r *run) noteWaits(fault string, ps *probers, since time.Time) {
	for _, p := range ps.all {
		all, key := p.latencies(since), fault+", "+p.kind
		r.checked(checkedRounds, len(all))
		r.mu.Lock()
		r.waits[key] = slices.Max(append(all, r.waits[key]))
		r.mu.Unlock()
	}
}
