package objectstore

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

// ErrInjected is the error of an injected fault.
var ErrInjected = errors.New("injected object store fault")

// Faults are the probabilities, from 0 to 1, with which a request meets each fault.
type Faults struct {
	Unavailable  float64 // refused without effect, as by status 503
	Delay        float64 // delayed by up to DelayMax
	Truncate     float64 // a body or a listing breaks off
	LoseResponse float64 // a write takes effect and returns an error
	DelayMax     time.Duration
}

// Fault is what happens to a request that an Injector has admitted.
type Fault struct {
	Truncate, LoseResponse bool
	// Keep is the share of a truncated body that arrives, below 1.
	Keep float64
}

// Injector draws faults from a seeded sequence.
type Injector struct {
	mu                sync.Mutex
	random            *rand.Rand
	faults            Faults
	down              bool
	requests, refused int64
}

// NewInjector returns an Injector with no faults set.
func NewInjector(seed uint64) *Injector { return &Injector{random: rand.New(rand.NewPCG(seed, 0))} }

// SetFaults applies to later requests.
func (in *Injector) SetFaults(f Faults) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.faults = f
}

// SetDown begins or ends an outage, in which all requests fail.
func (in *Injector) SetDown(down bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.down = down
}

// Requests counts all requests.
func (in *Injector) Requests() int64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.requests
}

// Refused counts the requests that Admit has failed with ErrInjected.
func (in *Injector) Refused() int64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.refused
}

// Admit delays or refuses a request, and returns the faults that are left for the caller to apply.
func (in *Injector) Admit(ctx context.Context) (Fault, error) {
	fault, delay, err := in.draw()
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		return fault, ctx.Err()
	}
	return fault, err
}

func (in *Injector) draw() (fault Fault, delay time.Duration, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.requests++
	f, next := in.faults, in.random.Float64
	if next() < f.Delay {
		delay = time.Duration(next() * float64(f.DelayMax))
	}
	if next() < f.Unavailable || in.down {
		in.refused++
		err = ErrInjected
	}
	return Fault{Truncate: next() < f.Truncate, LoseResponse: next() < f.LoseResponse, Keep: next()}, delay, err
}
