package client

import (
	"context"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// throttleTrailer is the metadata key under which brokers tell how long to wait before the next call of the same
// method.
const throttleTrailer = "flotilla-throttle-ms"

// quiet knows from whom nothing more is wanted for a while, because of a quota or of adaptive batching. A client has an
// entry for each method of a broker, and a producer one for each of its streams.
type quiet struct {
	mu    sync.Mutex
	until map[quietKey]time.Time
}

type quietKey struct{ addr, method string }

// keep notes how long nothing is wanted. 0: from now on, everything is.
func (q *quiet) keep(k quietKey, d time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if d <= 0 {
		delete(q.until, k)
		return
	}
	if q.until == nil {
		q.until = map[quietKey]time.Time{}
	}
	q.until[k] = time.Now().Add(d)
}

// end is when something is wanted again; in the past if it is now.
func (q *quiet) end(k quietKey) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.until[k]
}

// call is a grpc.UnaryClientInterceptor that waits where the broker has asked for it.
func (q *quiet) call(
	ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	key := quietKey{cc.Target(), method}
	if d := time.Until(q.end(key)); d > 0 {
		t := time.NewTimer(d)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	var trailer metadata.MD
	err := invoke(ctx, method, req, reply, cc, append(opts, grpc.Trailer(&trailer))...)
	ms := 0
	if v := trailer.Get(throttleTrailer); len(v) > 0 {
		ms, _ = strconv.Atoi(v[0])
	}
	q.keep(key, time.Duration(ms)*time.Millisecond)
	return err
}
