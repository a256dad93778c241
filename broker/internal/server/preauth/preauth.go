// Package preauth limits connections whose clients have not authenticated yet.
//
// A Port bounds their number, and a Limiter the bytes that they have sent. At a limit, both close old connections. A
// client that logs in at an ordinary pace therefore gets through while others stay silent or send slowly.
package preauth

import (
	"container/list"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
)

// BytesPerBroker is the broker's MaxBytes for all client listeners together. It has room for several large requests,
// because gRPC and SQS clients authenticate with their first one.
const BytesPerBroker = 128 << 20

// Limiter tracks unauthenticated connections. It is safe for concurrent use. A limit of 0 does not apply.
type Limiter struct {
	// MaxBytes bounds what the connections have sent.
	MaxBytes int

	warning *pool.Warning

	mu      sync.Mutex
	entries list.List // of *Entry, oldest first
	bytes   int
}

// Entry is the place of one connection in a Limiter.
type Entry struct {
	limiter *Limiter
	conn    io.Closer
	element *list.Element
	bytes   int
	left    atomic.Bool
}

// Enter tracks a new connection until Leave. The Limiter may close conn at any time before that.
func (l *Limiter) Enter(conn io.Closer) *Entry {
	e := &Entry{limiter: l, conn: conn}
	l.mu.Lock()
	defer l.mu.Unlock()
	e.element = l.entries.PushBack(e)
	return e
}

// Received counts bytes from the client. It does nothing after Leave.
func (e *Entry) Received(n int) {
	if n > 0 && !e.left.Load() {
		closeAll(e.limiter.add(e, n))
	}
}

// add evicts the oldest connections that hold at least half of the average. Closing a smaller one would free little,
// and would let a flood of large requests interrupt ordinary logins.
func (l *Limiter) add(e *Entry, n int) (evicted []io.Closer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.left.Load() {
		return nil
	}
	e.bytes += n
	l.bytes += n
	for l.MaxBytes > 0 && l.bytes > l.MaxBytes {
		at, least := l.entries.Front(), max(l.bytes/l.entries.Len()/2, 1)
		for at.Value.(*Entry).bytes < least {
			at = at.Next()
		}
		victim := at.Value.(*Entry)
		l.remove(victim)
		l.warning.Log()
		evicted = append(evicted, victim.conn)
	}
	return evicted
}

// Leave ends the tracking, when the client has authenticated or the connection is closed. It may be called repeatedly,
// and on nil.
func (e *Entry) Leave() {
	if e == nil || e.left.Load() {
		return
	}
	e.limiter.mu.Lock()
	defer e.limiter.mu.Unlock()
	e.limiter.remove(e)
}

func (l *Limiter) remove(e *Entry) {
	if !e.left.Swap(true) {
		l.entries.Remove(e.element)
		l.bytes -= e.bytes
	}
}

// Usage returns the number of tracked connections and the bytes that they have sent.
func (l *Limiter) Usage() (conns, bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.entries.Len(), l.bytes
}

// Watch makes the Limiter log when it reaches MaxBytes, and returns its gauge. It is called before Enter.
func (l *Limiter) Watch(name string, logger hclog.Logger) func() pool.Usage {
	l.warning = pool.NewWarning(logger, name)
	return func() pool.Usage {
		_, bytes := l.Usage()
		return pool.Usage{Name: name, Used: int64(bytes), Limit: int64(l.MaxBytes)}
	}
}

// closeAll runs without the lock, because Close may call Leave.
func closeAll(conns []io.Closer) {
	for _, c := range conns {
		_ = c.Close()
	}
}
