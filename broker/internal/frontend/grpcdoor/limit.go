package grpcdoor

import (
	"net"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
)

// strangersMax bounds the bytes that connections have sent whose client has not proved who it is. gRPC has a request in
// memory before anybody can refuse it. There is room for some large ones, since a client logs in with its first call.
const strangersMax = 128 << 20

// limitListener accepts at most n connections at a time; others wait in the listen queue of the operating system.
func limitListener(l net.Listener, n int, ended func(remote string)) *limitedListener {
	return &limitedListener{Listener: l, ended: ended, slots: make(chan struct{}, n), closed: make(chan struct{}),
		conns: map[string]*limitedConn{}}
}

type limitedListener struct {
	net.Listener
	slots  chan struct{}
	closed chan struct{}
	once   sync.Once

	ended     func(remote string) // is told of connections that have ended
	mu        sync.Mutex
	conns     map[string]*limitedConn // by the address of the client
	strangers int                     // the sum of their sent
}

// count notes what a stranger has sent. If that is too much, it returns the connection that has sent the most.
func (l *limitedListener) count(c *limitedConn, bytes int) (most *limitedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.exempt.Load() {
		return nil
	}
	c.sent += bytes
	if l.strangers += bytes; l.strangers <= strangersMax {
		return nil
	}
	most = c
	for _, other := range l.conns {
		if other.sent > most.sent {
			most = other
		}
	}
	return most
}

// discount is for a connection whose client is known now, or that has ended.
func (l *limitedListener) discount(c *limitedConn) {
	if c.exempt.CompareAndSwap(false, true) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.strangers, c.sent = l.strangers-c.sent, 0
	}
}

func (l *limitedListener) connected(remote string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conns[remote] != nil
}

// hangUp closes the connection from an address.
func (l *limitedListener) hangUp(remote string) {
	l.mu.Lock()
	c := l.conns[remote]
	l.mu.Unlock()
	if c != nil {
		_ = c.Close()
	}
}

func (l *limitedListener) Accept() (net.Conn, error) {
	select {
	case l.slots <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	c, err := l.Listener.Accept()
	if err != nil {
		<-l.slots
		return nil, err
	}
	lc := &limitedConn{Conn: c, l: l}
	l.mu.Lock()
	l.conns[c.RemoteAddr().String()] = lc
	l.mu.Unlock()
	return lc, nil
}

func (l *limitedListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

type limitedConn struct {
	net.Conn
	l    *limitedListener
	once sync.Once

	exempt atomic.Bool // from strangersMax
	sent   int         // bytes that count for it; l.mu guards it
}

func (c *limitedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.exempt.Load() {
		if most := c.l.count(c, n); most != nil {
			_ = most.Close()
		}
	}
	return n, err
}

// Known implements api.Conn.
func (c *limitedConn) Known() {
	c.l.discount(c)
	if k, ok := c.Conn.(api.Conn); ok {
		k.Known()
	}
}

// Session implements api.Conn.
func (c *limitedConn) Session() (api.Session, error) {
	s, err := api.SessionOf(c.Conn)
	if s.Principal != (api.Principal{}) {
		c.l.discount(c)
	}
	return s, err
}

func (c *limitedConn) Close() error {
	c.l.discount(c)
	err := c.Conn.Close()
	c.once.Do(func() {
		c.l.mu.Lock()
		if remote := c.RemoteAddr().String(); c.l.conns[remote] == c {
			delete(c.l.conns, remote)
		}
		c.l.mu.Unlock()
		c.l.ended(c.RemoteAddr().String())
		<-c.l.slots
	})
	return err
}
