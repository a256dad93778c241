package preauth

import (
	"container/list"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
)

const (
	// ConnsPerPort is how many unauthenticated connections a port with TLS serves at a time.
	ConnsPerPort = 250
	// WaitingPerPort is how many further connections wait for a slot. They have a socket, but no goroutine or buffer.
	WaitingPerPort = 1000
	// Grace is how long a connection keeps its slot while others wait. Without it, many clients that reconnect together
	// would close one another's connections, and none would finish its login.
	Grace = 2 * time.Second
	// SilentGrace replaces Grace during a flood, for a connection that has not begun its TLS handshake.
	SilentGrace = 200 * time.Millisecond
	// floodMemory is how long a port counts as flooded after it has evicted a connection.
	floodMemory = 2 * Grace
)

// Port never serves more than ConnsPerPort unauthenticated connections of a listener. Further ones wait until a client
// authenticates or disconnects, or until the oldest is evicted after its Grace.
//
// Client addresses take turns, so a flood delays only the clients that share its address. When WaitingPerPort
// connections wait, a reconnect storm stays in the listen queue and loses nothing. A flood must not stay there, because
// other clients would be stuck behind it. During a flood the Port therefore goes on accepting, and closes the newest
// connection of the address that has the most waiting.
//
// A Port is safe for concurrent use. At most one goroutine of its own is in the listener's Accept. Close ends it.
type Port struct {
	listener net.Listener
	warning  *pool.Warning
	accepted chan accepted
	freed    chan struct{} // signals that a slot has been given up
	closed   chan struct{}

	acceptMu  sync.Mutex // held by Accept, before mu
	accepting bool       // the goroutine is running
	evicted   time.Time  // the last eviction

	mu      sync.Mutex
	slots   list.List // of *Slot, oldest first
	waiting waitingLine
}

type accepted struct {
	conn net.Conn
	err  error
}

// Slot is the place of one connection that a Port serves.
type Slot struct {
	// Conn may be closed by the Port at any time before Leave.
	Conn net.Conn

	port    *Port
	since   time.Time
	element *list.Element
	spoke   atomic.Bool
	left    atomic.Bool
}

// NewPort takes over a listener. warning may be nil.
func NewPort(l net.Listener, warning *pool.Warning) *Port {
	return &Port{listener: l, warning: warning, accepted: make(chan accepted), freed: make(chan struct{}, 1),
		closed: make(chan struct{})}
}

// Accept returns the next connection once it has a slot. Its errors are those of the listener.
func (p *Port) Accept() (*Slot, error) {
	p.acceptMu.Lock()
	defer p.acceptMu.Unlock()
	for {
		if victim := p.evict(); victim != nil {
			_ = victim.Close()
		}
		if slot := p.serveNext(); slot != nil {
			return slot, nil
		}
		if err := p.await(); err != nil {
			return nil, err
		}
	}
}

// evict frees a slot for a waiting connection, if all are taken and one has outlived its grace.
func (p *Port) evict() (victim net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting.count == 0 || p.slots.Len() < ConnsPerPort {
		return nil
	}
	p.warning.Log("address", p.listener.Addr())
	now := time.Now()
	for e := p.slots.Front(); e != nil; e = e.Next() {
		slot := e.Value.(*Slot)
		grace := Grace
		if p.flooded(now) && !slot.spoke.Load() {
			grace = SilentGrace
		}
		if now.Sub(slot.since) >= grace {
			p.remove(slot)
			p.evicted = now
			return slot.Conn
		}
	}
	return nil
}

func (p *Port) flooded(now time.Time) bool { return now.Sub(p.evicted) < floodMemory }

// serveNext returns nil if no connection waits, or if no slot is free.
func (p *Port) serveNext() *Slot {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting.count == 0 || p.slots.Len() >= ConnsPerPort {
		return nil
	}
	slot := &Slot{Conn: p.waiting.pop(), port: p, since: time.Now()}
	slot.element = p.slots.PushBack(slot)
	return slot
}

// await returns when a connection has arrived, a slot is free, or a grace may have ended.
func (p *Port) await() error {
	_, waiting := p.Usage()
	if !p.accepting && (waiting < WaitingPerPort || p.flooded(time.Now())) {
		p.accepting = true
		go p.acceptOne()
	}
	var freed <-chan struct{}
	var recheck <-chan time.Time
	if waiting > 0 {
		freed, recheck = p.freed, time.After(SilentGrace/4)
	}
	select {
	case a := <-p.accepted:
		p.accepting = false
		if a.err != nil {
			return a.err
		}
		if surplus := p.enqueue(a.conn); surplus != nil {
			_ = surplus.Close()
		}
	case <-freed:
	case <-recheck:
	case <-p.closed:
		return net.ErrClosed
	}
	return nil
}

func (p *Port) acceptOne() {
	conn, err := p.listener.Accept()
	select {
	case p.accepted <- accepted{conn, err}:
	case <-p.closed:
		if err == nil {
			_ = conn.Close()
		}
	}
}

// enqueue returns a connection for which there is no room, or nil.
func (p *Port) enqueue(conn net.Conn) (surplus net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed() {
		return conn
	}
	p.waiting.push(conn)
	if p.waiting.count > WaitingPerPort {
		return p.waiting.dropFromLongest()
	}
	return nil
}

func (p *Port) isClosed() bool {
	select {
	case <-p.closed:
		return true
	default:
		return false
	}
}

// Close closes the listener and the connections that wait. Those that Accept has returned stay open.
func (p *Port) Close() error {
	waiting := p.stop()
	for waiting.count > 0 {
		_ = waiting.pop().Close()
	}
	return p.listener.Close()
}

func (p *Port) stop() (waiting waitingLine) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isClosed() {
		close(p.closed)
	}
	waiting = p.waiting
	p.waiting = waitingLine{}
	return waiting
}

// Usage returns the number of connections that have a slot, and of those that wait for one.
func (p *Port) Usage() (served, waiting int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.slots.Len(), p.waiting.count
}

// Spoke records that the client has begun its TLS handshake, or its protocol where TLS is optional.
func (s *Slot) Spoke() { s.spoke.Store(true) }

// Leave gives up the slot, when the client has authenticated or the connection is closed. It may be called repeatedly.
func (s *Slot) Leave() {
	if s.left.Load() {
		return
	}
	s.port.mu.Lock()
	defer s.port.mu.Unlock()
	s.port.remove(s)
	select {
	case s.port.freed <- struct{}{}:
	default:
	}
}

func (p *Port) remove(s *Slot) {
	s.left.Store(true)
	p.slots.Remove(s.element)
}
