package server

import (
	"context"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// HoldMax is how long a request that is already in memory waits for a quota or for the Budget before it is refused.
const HoldMax = time.Second

// Quota is the part of api.Broker that throttling needs.
type Quota interface {
	Throttled(api.Usage) time.Duration
	Busy() (done func())
}

// Throttle counts a request and waits until the caller's quota allows it. If that would take longer than HoldMax, it
// returns CodeThrottled at once. Streams use Pause instead, and read or send nothing meanwhile.
func Throttle(ctx context.Context, q Quota, u api.Usage) error {
	q.Busy()()
	d := q.Throttled(u)
	if d > HoldMax {
		return api.Errorf(api.CodeThrottled, "quota exceeded: try again in %s", d.Round(time.Millisecond))
	}
	if !Pause(ctx, d) {
		return ctx.Err()
	}
	return nil
}

// Pause waits for d. It returns false if ctx ends during the wait.
func Pause(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// ThrottleMillis rounds up, so that a client that returns after that time is not throttled again.
func ThrottleMillis(d time.Duration) int32 {
	return int32(min((d+time.Millisecond-1)/time.Millisecond, math.MaxInt32))
}
