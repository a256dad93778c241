package brokercmd

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker"
)

// untilSafeStop returns a context that outlasts ctx by up to wait, while a stop of the broker would cost a quorum. The
// caller must call release.
func untilSafeStop(ctx context.Context, b *broker.Broker, wait time.Duration) (_ context.Context, release func()) {
	if wait <= 0 {
		return ctx, func() {}
	}
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() {
		defer stop()
		select {
		case <-ctx.Done():
			waiting, cancel := context.WithTimeout(serving, wait)
			defer cancel()
			b.AwaitSafeStop(waiting)
		case <-serving.Done():
		}
	})
	return serving, func() {
		stop()
		wg.Wait()
	}
}
