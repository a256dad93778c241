package wake

import (
	"time"

	"github.com/cenkalti/backoff/v7"
)

// Backoff yields the pauses between the attempts of a retry loop.
type Backoff = backoff.ExponentialBackOff

// NewBackoff returns pauses that double from first to longest. They have no jitter, so that a simulation repeats.
func NewBackoff(first, longest time.Duration) *Backoff {
	return &Backoff{InitialInterval: first, MaxInterval: longest, Multiplier: 2}
}
