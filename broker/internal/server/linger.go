package server

import (
	"context"
	"errors"
	"io"
	"net"
	"time"
)

// Closing a socket that has unread input, or that gets more, resets the connection. A reset discards what the broker
// has yet to transmit, such as the last acknowledgements or the reason for the close, and fails the client's writes.
// So a Server ends its own side first, and discards input until the client has closed too.

// lingering bounds the wait for a client to close its side.
type lingering struct {
	total, silence time.Duration
}

var (
	lingerServing  = lingering{total: 10 * time.Second, silence: 2 * time.Second}
	lingerStopping = lingering{total: time.Second, silence: 100 * time.Millisecond}
)

const (
	// lingerBytes bounds the input that is discarded, and lingerBytesUnauthenticated that of a client without a login.
	lingerBytes                = 64 << 20
	lingerBytesUnauthenticated = 1 << 20
)

// lingerLimit is the number of bytes that may be discarded on a connection.
func lingerLimit(nc net.Conn) int64 {
	if c := ownConn(nc); c != nil && c.known.Load() {
		return lingerBytes
	}
	return lingerBytesUnauthenticated
}

// AwaitClose leaves the connection open until the client closes it, for protocols in which the client closes first. It
// discards input, and also returns after d, after many bytes, and when the server stops. A handler calls it last.
func (c *Client) AwaitClose(d time.Duration) {
	c.client.ended.Store(true)
	c.server.ReadWithin(c, d)
	_, _ = io.CopyN(io.Discard, c.Conn, lingerLimit(c.Conn)) // above TLS, whose end may come without that of the socket
}

// linger returns when the connection can be closed without a reset, or at a limit. Nothing else may read meanwhile.
func (c *Client) linger() {
	_ = c.CloseWrite() // without it, the client learns of the end from the close
	socket, stopping := socketOf(c.Conn), c.server.Stopping
	left := lingerLimit(c.Conn)
	stop := context.AfterFunc(stopping, func() { _ = socket.SetReadDeadline(time.Now().Add(lingerStopping.silence)) })
	defer stop()
	buf := make([]byte, 8<<10)
	for began := time.Now(); left > 0; {
		_ = socket.SetReadDeadline(lingerServing.deadline(began))
		if stopping.Err() != nil {
			_ = socket.SetReadDeadline(lingerStopping.deadline(began))
		}
		n, err := socket.Read(buf)
		if err != nil {
			return
		}
		left -= int64(n)
	}
}

// deadline is that of the next read.
func (l lingering) deadline(began time.Time) time.Time {
	return time.Now().Add(min(l.silence, l.total-time.Since(began)))
}

// wrapper is a connection on top of another one.
type wrapper interface{ NetConn() net.Conn }

// socketOf returns the connection below TLS and all other layers.
func socketOf(c *Conn) net.Conn {
	nc := c.Conn
	for {
		w, ok := nc.(wrapper)
		if !ok {
			return nc
		}
		nc = w.NetConn()
	}
}

// CloseWrite ends the output of each layer, from TLS down to the socket. The client can go on sending.
func (c *Conn) CloseWrite() error {
	for nc := c.Conn; ; {
		err := errors.ErrUnsupported
		if half, ok := nc.(interface{ CloseWrite() error }); ok {
			err = half.CloseWrite()
		}
		w, ok := nc.(wrapper)
		if !ok {
			return err
		}
		nc = w.NetConn()
	}
}

// StopReading makes the current and all later reads of a Server's connection fail. A handler calls it in place of
// Close, so that its last writes reach the client. Any other connection is closed.
func StopReading(nc net.Conn) {
	c := ownConn(nc)
	if c == nil {
		_ = nc.Close()
		return
	}
	if !c.readsStopped.Swap(true) {
		_ = c.SetReadDeadline(time.Unix(1, 0))
	}
}
