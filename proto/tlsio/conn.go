// Package tlsio lets TLS move much data with few system calls. TLS cuts a stream into records of 16 KiB at most, and
// package crypto/tls reads and writes each with a call of its own. On a busy connection that costs more than the
// encryption.
package tlsio

import (
	"net"
	"sync"
)

const (
	// bufferSize is that of one call.
	bufferSize = 128 << 10
	// recordSize is what crypto/tls puts into one record at most.
	recordSize = 16 << 10
)

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// Raw is the connection below TLS. It has buffers only while data is in them, so an idle connection costs nothing.
type Raw struct {
	net.Conn

	ahead *[bufferSize]byte // what was read and not asked for yet is rest
	rest  []byte
	full  bool // the last read filled its buffer, so more may be waiting

	mu    sync.Mutex
	holds int               // writes that are not over
	out   *[bufferSize]byte // what they wrote is the first held bytes
	held  int
	err   error // of a write, after which the stream has a hole
}

// NewRaw returns nc for use below TLS.
func NewRaw(nc net.Conn) *Raw { return &Raw{Conn: nc} }

// Over returns t, the TLS connection that uses r, such that long writes go out in few calls.
func (r *Raw) Over(t net.Conn) net.Conn { return over{t, r} }

type over struct {
	net.Conn
	raw *Raw
}

func (o over) Write(b []byte) (int, error) { return o.raw.WriteBy(o.Conn, b) }

// WriteBy writes b to t, the TLS connection that uses r, in few calls.
func (r *Raw) WriteBy(t net.Conn, b []byte) (int, error) {
	if len(b) <= recordSize {
		return t.Write(b)
	}
	r.hold()
	n, err := t.Write(b)
	if sent := r.release(); err == nil && sent != nil {
		return 0, sent
	}
	return n, err
}

// Read implements net.Conn. It is called from one goroutine at a time. A handshake within a write waits for answers to
// what it wrote, so that goes out first. While another goroutine writes, it sees to that.
func (r *Raw) Read(b []byte) (int, error) {
	if r.ahead == nil {
		if r.mu.TryLock() {
			_ = r.flush() // writes tell of the error
			r.mu.Unlock()
		}
		if !r.full {
			n, err := r.Conn.Read(b)
			r.full = n == len(b)
			return n, err
		}
		buf := buffers.Get().(*[bufferSize]byte)
		n, err := r.Conn.Read(buf[:])
		r.full = n == len(buf)
		if n == 0 {
			buffers.Put(buf)
			return 0, err
		}
		r.ahead, r.rest = buf, buf[:n]
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	if len(r.rest) == 0 {
		buffers.Put(r.ahead)
		r.ahead, r.rest = nil, nil // an empty slice would keep the buffer alive
	}
	return n, nil
}

// Write implements net.Conn.
func (r *Raw) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return 0, r.err
	}
	if r.holds == 0 {
		return r.Conn.Write(b)
	}
	if r.held+len(b) > bufferSize {
		if err := r.flush(); err != nil {
			return 0, err
		}
	}
	if len(b) > bufferSize {
		return r.Conn.Write(b)
	}
	if r.out == nil {
		r.out = buffers.Get().(*[bufferSize]byte)
	}
	r.held += copy(r.out[r.held:], b)
	return len(b), nil
}

// hold gathers what is written until release.
func (r *Raw) hold() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.holds++
}

func (r *Raw) release() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.holds--; r.holds > 0 {
		return r.err
	}
	return r.flush()
}

func (r *Raw) flush() error {
	if r.out == nil {
		return r.err
	}
	_, r.err = r.Conn.Write(r.out[:r.held])
	buffers.Put(r.out)
	r.out, r.held = nil, 0
	return r.err
}
