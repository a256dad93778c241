// Package preauth limits connections whose clients have not authenticated yet.
//
// At a limit it closes old connections and never refuses new ones. A client that logs in at an ordinary pace therefore
// gets through, however many others stay silent or send slowly.
package preauth

import (
	"container/list"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
)

const (
	// ConnsPerPort is the broker's MaxConns for each port with TLS.
	ConnsPerPort = 250
	// BytesPerBroker is the broker's MaxBytes for all client listeners together. It has room for several large
	// requests, because gRPC and SQS clients authenticate with their first one.
	BytesPerBroker = 128 << 20
	// Grace is how long a new connection is safe from MaxConns. Without it, many clients that reconnect together would
	// close one another's connections, and none would finish its login.
	Grace = 2 * time.Second
)

// Limiter tracks unauthenticated connections. It is safe for concurrent use. A limit of 0 does not apply.
type Limiter struct {
	MaxConns int
	// MaxBytes bounds what the connections have sent.
	MaxBytes int

	warning *pool.Warning

	mu      sync.Mutex
	recheck *time.Timer // runs while more than MaxConns connections are within their Grace
	entries list.List   // of *Entry, oldest first
	bytes   int
}

// Entry is the place of one connection in a Limiter.
type Entry struct {
	limiter *Limiter
	conn    io.Closer
	since   time.Time
	element *list.Element
	bytes   int
	left    atomic.Bool
}

// Enter tracks a new connection until Leave. The Limiter may close conn at any time before that.
func (l *Limiter) Enter(conn io.Closer) *Entry {
	e := &Entry{limiter: l, conn: conn, since: time.Now()}
	closeAll(l.enter(e))
	return e
}

func (l *Limiter) enter(e *Entry) (evicted []io.Closer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.element = l.entries.PushBack(e)
	return l.trim()
}

// trim evicts the oldest connections beyond MaxConns. It runs again when the Grace of the next one ends.
func (l *Limiter) trim() (evicted []io.Closer) {
	for l.MaxConns > 0 && l.entries.Len() > l.MaxConns {
		oldest := l.entries.Front().Value.(*Entry)
		if left := Grace - time.Since(oldest.since); left > 0 {
			if l.recheck == nil {
				l.recheck = time.AfterFunc(left, func() { closeAll(l.trimAgain()) })
			}
			break
		}
		l.remove(oldest)
		evicted = append(evicted, oldest.conn)
	}
	return evicted
}

func (l *Limiter) trimAgain() (evicted []io.Closer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recheck = nil
	return l.trim()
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
