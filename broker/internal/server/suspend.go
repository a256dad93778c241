package server

import (
	"net"
	"sync"
)

// Suspendable is a listener that can close its port for a time, so that attempts to connect are refused. Some clients
// look for another broker only then: franz-go keeps a coordinator that accepts connections and resets them.
type Suspendable struct {
	addr   net.Addr
	listen func(addr string) (net.Listener, error)

	mu                sync.Mutex
	changed           sync.Cond
	socket            net.Listener // nil while the port is closed
	suspended, closed bool
}

// NewSuspendable takes over a socket. listen opens its address again.
func NewSuspendable(socket net.Listener, listen func(addr string) (net.Listener, error)) *Suspendable {
	l := &Suspendable{addr: socket.Addr(), listen: listen, socket: socket}
	l.changed.L = &l.mu
	return l
}

// Suspend closes the port, or lets Accept open it again. Accepted connections stay open.
func (l *Suspendable) Suspend(suspended bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.suspended = suspended
	if suspended {
		_ = l.closeSocket() // the port is released whatever the error
	}
	l.changed.Broadcast()
}

// Accept waits while the listener is suspended. If the port cannot be opened again, Accept returns that error, and the
// next call makes another attempt.
func (l *Suspendable) Accept() (net.Conn, error) {
	for {
		socket, err := l.awaitSocket()
		if err != nil {
			return nil, err
		}
		c, err := socket.Accept()
		if err == nil || l.uses(socket) {
			return c, err
		}
	}
}

func (l *Suspendable) awaitSocket() (net.Listener, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.suspended && !l.closed {
		l.changed.Wait()
	}
	if l.closed {
		return nil, net.ErrClosed
	}
	if l.socket == nil {
		socket, err := l.listen(l.addr.String())
		if err != nil {
			return nil, err
		}
		l.socket = socket
	}
	return l.socket, nil
}

func (l *Suspendable) uses(socket net.Listener) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.socket == socket
}

// Close implements net.Listener.
func (l *Suspendable) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.changed.Broadcast()
	return l.closeSocket()
}

func (l *Suspendable) closeSocket() error {
	socket := l.socket
	if socket == nil {
		return nil
	}
	l.socket = nil
	return socket.Close()
}

// Addr implements net.Listener.
func (l *Suspendable) Addr() net.Addr { return l.addr }
