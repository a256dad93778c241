package server

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// RetryTimeout is how long a protocol without retriable errors waits for the cluster.
const RetryTimeout = time.Minute

// Retry repeats f while its error is retriable, for up to RetryTimeout.
func Retry(ctx context.Context, f func() error) error {
	var deadline time.Time
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 250*time.Millisecond) {
		err := f()
		if err == nil || !api.CodeOf(err).Retriable() {
			return err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(RetryTimeout)
		}
		if time.Now().After(deadline) || !Pause(ctx, pause) {
			return err
		}
	}
}
