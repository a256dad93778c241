package auth

import (
	"context"
	"crypto/sha256"
	"sync"
	"time"
)

const (
	// freeFailures is how often a password may be wrong before that costs time.
	freeFailures = 3
	// delayMin is the first delay. Each further failure doubles it, up to delayMax.
	delayMin = 200 * time.Millisecond
	delayMax = 10 * time.Second
	// forgetAfter is how long failures are remembered after the last one.
	forgetAfter = 10 * time.Minute
	// slowMax bounds how many names are remembered.
	slowMax = 10_000
)

// slow delays logins after wrong passwords. It counts each name from each host by itself, so that nobody is held up by
// somebody else's attempts. The attempts from one such source are checked one after the other, since many at once would
// get around the delay.
//
// The instances of an application often share an address, and the old ones keep trying after a change of password. So a
// stale attempt, which cannot be a new guess, is refused without being counted. It waits for its turn and for the delay
// like any other. An attempt therefore learns nothing, not even that it is stale, unless it counts when it is a guess.
type slow struct {
	mu      sync.Mutex
	sources map[source]*attempts
}

// source has the hash of a name, which a stranger may make as long as he likes.
type source struct {
	host string
	name [sha256.Size]byte
}

// attempts are those of one source. slow.mu guards all but turn.
type attempts struct {
	turn     chan struct{} // holds one value while a password is checked
	present  int           // attempts that wait or are checked
	failures int
	last     time.Time // of the last failure
}

// stale wraps the refusal of a password that was refused before, or of a proof of a former password.
type stale struct{ error }

func newSlow() *slow { return &slow{sources: map[source]*attempts{}} }

// attempt runs check, once the delay after the last failure has passed.
func (s *slow) attempt(ctx context.Context, host, name string, check func() error) error {
	err := s.inTurn(ctx, source{host, sha256.Sum256([]byte(name))}, check)
	if refusal, ok := err.(stale); ok {
		_ = pause(ctx, delayMin) // it paces a client that retries at once, and delays no other
		return refusal.error
	}
	return err
}

func (s *slow) inTurn(ctx context.Context, from source, check func() error) error {
	a := s.enter(from)
	defer s.leave(from, a)
	select {
	case a.turn <- struct{}{}:
		defer func() { <-a.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.wait(ctx, a); err != nil {
		return err
	}
	err := check()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch err.(type) {
	case nil:
		a.failures = 0
	case stale:
	default:
		// An attempt that the caller gave up counts, too. A known password is answered at once, so a guesser learns
		// from the wait alone that the guess is wrong.
		a.failures++
		a.last = time.Now()
	}
	return err
}

func (s *slow) enter(from source) *attempts {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.sources[from]
	if a == nil {
		s.makeRoom()
		a = &attempts{turn: make(chan struct{}, 1)}
		s.sources[from] = a
	}
	a.present++
	return a
}

func (s *slow) leave(from source, a *attempts) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.present--; a.present == 0 && a.failures == 0 && s.sources[from] == a {
		delete(s.sources, from)
	}
}

func (s *slow) wait(ctx context.Context, a *attempts) error {
	s.mu.Lock()
	if time.Since(a.last) > forgetAfter {
		a.failures = 0
	}
	n, last := a.failures-freeFailures, a.last
	s.mu.Unlock()
	if n < 0 {
		return nil
	}
	return pause(ctx, min(delayMin<<min(n, 16), delayMax)-time.Since(last))
}

func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// makeRoom forgets old failures, and if that is not enough, any: whoever fills the table must not make it grow.
func (s *slow) makeRoom() {
	if len(s.sources) < slowMax {
		return
	}
	for from, a := range s.sources {
		if time.Since(a.last) > forgetAfter {
			delete(s.sources, from)
		}
	}
	for from := range s.sources {
		if len(s.sources) < slowMax {
			return
		}
		delete(s.sources, from)
	}
}
