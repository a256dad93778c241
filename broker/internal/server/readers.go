package server

import (
	"errors"
	"net"
	"os"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/record"
)

// aheadShare is the part of its limit by which TryAcquireAhead may exceed a Budget.
const aheadShare = 16

// ReachesEnd reports whether a fetch has left no records behind, so that its consumer is not replaying a backlog.
func ReachesEnd(results []api.FetchResult, isolation record.Isolation) bool {
	for i := range results {
		if r := &results[i]; r.Err == nil && r.Next < r.End(isolation) {
			return false
		}
	}
	return true
}

// TryAcquireAhead is TryAcquire for a consumer at the end of its log. A small response passes those that wait, and may
// exceed the limit a little, so that replays cannot delay it.
func (b *Budget) TryAcquireAhead(n int64) bool {
	b.shares.mu.Lock()
	defer b.shares.mu.Unlock()
	for level := b; level != nil; level = level.parent {
		if !level.hasRoom(n) && !level.mayPass(n) {
			return false
		}
	}
	for level := b; level != nil; level = level.parent {
		if first := level.waiters.Front(); first != nil {
			first.Value.(*waiter).passed += n
		}
	}
	b.take(n)
	return true
}

// mayPass needs budgetShares.mu. A waiter is not passed if it needs nearly the whole Budget, or if as much has passed
// it already. It might otherwise wait for ever.
func (b *Budget) mayPass(n int64) bool {
	limit := b.limit()
	extra := limit / aheadShare
	if first := b.waiters.Front(); first != nil {
		if w := first.Value.(*waiter); max(w.bytes, w.passed) > limit-extra {
			return false
		}
	}
	return n <= extra && b.used.Load()+n <= limit+extra
}

// EqualPart returns what each would get if the caller and those that wait divided the Budget among them.
func (b *Budget) EqualPart() int64 {
	b.shares.mu.Lock()
	defer b.shares.mu.Unlock()
	callers := 1
	for level := b; level != nil; level = level.parent {
		callers += level.waiters.Len()
	}
	return b.limit() / int64(callers)
}

// WriteWithin writes as many bytes as the client takes within d, and leaves the connection usable for the rest. It
// writes nothing to a TLS connection, which cannot resume an interrupted write.
func WriteWithin(nc net.Conn, pieces [][]byte, d time.Duration) (written int, done bool, err error) {
	tcp := plainSocket(nc)
	if tcp == nil {
		return 0, false, nil
	}
	_ = tcp.SetWriteDeadline(time.Now().Add(d)) // on a closed connection the write fails too
	buffers := net.Buffers(slices.Clone(pieces))
	n, err := buffers.WriteTo(tcp)
	if c := ownConn(nc); c != nil {
		c.client.traffic.Add(rate.DeliveredBytes, int(n))
		c.footprint.unanswered.Store(0)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return int(n), false, nil
	}
	return int(n), err == nil, err
}
