package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// fetchTimeout limits one attempt to get credentials, and fetchPause is the least time between two attempts.
	fetchTimeout = 10 * time.Second
	fetchPause   = time.Second
	// expiryMargin is the time that a request has to reach the service before its credentials expire.
	expiryMargin = 10 * time.Second
)

// Fetch gets temporary credentials and their time of expiry.
type Fetch[T any] func(ctx context.Context) (T, time.Time, error)

// Renewal caches temporary credentials. The first use after half of their lifetime renews them in the background, so a
// slow or failing identity service delays no request until they expire. One fetch runs at a time, and Close ends it.
type Renewal[T any] struct {
	fetch  Fetch[T]
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu        sync.Mutex
	value     T
	expires   time.Time
	err       error // of the last fetch
	nextFetch time.Time
	running   chan struct{} // closed when the running fetch ends; nil if there is none
}

// NewRenewal fetches nothing before the first Get.
func NewRenewal[T any](fetch Fetch[T]) *Renewal[T] {
	ctx, cancel := context.WithCancel(context.Background())
	return &Renewal[T]{fetch: fetch, ctx: ctx, cancel: cancel}
}

// Get returns valid credentials, or the error of the last fetch.
func (r *Renewal[T]) Get(ctx context.Context) (none T, _ error) {
	value, running, err := r.current()
	for err != nil && running != nil {
		select {
		case <-running:
		case <-ctx.Done():
			return none, ctx.Err()
		}
		value, running, err = r.current()
	}
	return value, err
}

// current starts a fetch if one is due, and returns the cached credentials and the running fetch.
func (r *Renewal[T]) current() (none T, running <-chan struct{}, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.ctx.Err(); err != nil {
		return none, nil, err
	}
	now := time.Now()
	if r.running == nil && !now.Before(r.nextFetch) {
		r.running = make(chan struct{})
		r.wg.Go(r.renew)
	}
	switch {
	case now.Before(r.expires):
		return r.value, r.running, nil
	case r.err != nil:
		return none, r.running, r.err
	}
	return none, r.running, errors.New("the credentials have expired")
}

func (r *Renewal[T]) renew() {
	ctx, cancel := context.WithTimeout(r.ctx, fetchTimeout)
	defer cancel()
	value, expires, err := r.fetch(ctx)

	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now().Round(0) // the wall clock, which also runs while the machine is suspended
	lifetime := expires.Add(-expiryMargin).Sub(now)
	if err == nil && lifetime <= 0 {
		err = fmt.Errorf("the new credentials expire at %s: check this machine's clock", expires.Format(time.RFC3339))
	}
	r.err, r.nextFetch = err, time.Now().Add(fetchPause)
	if err == nil {
		r.value, r.expires, r.nextFetch = value, now.Add(lifetime), now.Add(max(lifetime/2, fetchPause))
	}
	close(r.running)
	r.running = nil
}

// Close ends a running fetch and waits for it.
func (r *Renewal[T]) Close() {
	r.stop()
	r.wg.Wait()
}

func (r *Renewal[T]) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancel()
}
