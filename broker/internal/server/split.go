package server

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// prefaceTimeout is how long a client may take to show its version of HTTP.
const prefaceTimeout = 20 * time.Second

// AlsoHTTP makes s, which already serves gRPC, serve HTTP on the same listeners. The first bytes of a connection decide
// between them. TLS prefers h2, which a proxy needs in order to forward gRPC.
func (s *Server) AlsoHTTP(h HTTP) {
	grpc := s.Transport
	h.http2 = true
	s.HandleHTTP(h)
	http := s.Transport
	s.Transport = Transport{
		ALPN: slices.Concat(grpc.ALPN, http.ALPN), GatesRequests: true,
		Serve: func(name string, l net.Listener) error {
			ctx, cancel := context.WithCancel(s.Stopping)
			defer cancel()
			one, two := &branch{l, ctx, cancel, make(chan accepted)}, &branch{l, ctx, cancel, make(chan accepted)}
			s.Go(func() { s.split(ctx, l, one, two) })
			s.Go(func() { _ = http.Serve(name, one) }) // errors of l go to the other branch
			return grpc.Serve(name, two)
		},
		Drain: func() {
			var wg sync.WaitGroup
			wg.Go(http.Drain)
			grpc.Drain()
			wg.Wait()
		},
		Close: func() {
			http.Close()
			grpc.Close()
		},
	}
}

// split reads each preface on its own goroutine. The limit on connections bounds their number.
func (s *Server) split(ctx context.Context, l net.Listener, http, grpc *branch) {
	for ctx.Err() == nil {
		nc, err := l.Accept()
		if err != nil {
			grpc.deliver(accepted{err: err})
			continue
		}
		s.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, prefaceTimeout)
			defer cancel()
			keep := context.AfterFunc(ctx, func() { _ = nc.Close() })
			c, to := &prefacedConn{Conn: nc.(*Conn)}, http
			err := s.Panics.Call(s.Name, "preface", func() error {
				var read bytes.Buffer
				isHTTP2, limit, err := readPreface(io.TeeReader(c, &read))
				if c.unread, c.headerLimit = read.Bytes(), limit; isHTTP2 && !c.wantsHTTP() {
					to = grpc
				}
				if err == nil {
					_, err = c.Session() // from now on the connection ends when its certificate expires
				}
				return err
			})
			if !keep() || err != nil || !to.deliver(accepted{conn: c}) {
				_ = c.Close()
			}
		})
	}
}

// readPreface reads enough to recognise HTTP/2, and then the client's SETTINGS_MAX_HEADER_LIST_SIZE, or 0 (RFC 9113,
// sections 3.4 and 6.5). The HTTP/2 server validates these bytes later.
func readPreface(r io.Reader) (isHTTP2 bool, headerLimit uint32, err error) {
	const method, prefaceBytes, frameHeaderBytes, frameMax, settingBytes, maxHeaderListSize = "PRI ", 24, 9, 1 << 14, 6, 6
	head := make([]byte, prefaceBytes+frameHeaderBytes)
	if _, err := io.ReadFull(r, head[:len(method)]); err != nil || string(head[:len(method)]) != method {
		return false, 0, err
	}
	if _, err := io.ReadFull(r, head[len(method):]); err != nil {
		return true, 0, err
	}
	length := binary.BigEndian.Uint32(head[prefaceBytes:]) >> 8
	if length > frameMax || length%settingBytes != 0 {
		return true, 0, errors.New("invalid HTTP/2 SETTINGS frame")
	}
	settings := make([]byte, length)
	_, err = io.ReadFull(r, settings)
	for setting := range slices.Chunk(settings, settingBytes) {
		if binary.BigEndian.Uint16(setting) == maxHeaderListSize {
			headerLimit = binary.BigEndian.Uint32(setting[2:])
		}
	}
	return true, headerLimit, err
}

// prefacedConn is a connection whose Read returns the preface again.
type prefacedConn struct {
	*Conn
	unread      []byte
	headerLimit uint32
}

func (c *prefacedConn) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// HeaderLimit is the size of headers that an HTTP/2 client accepts. It is 0 if the client announced none, or the server
// does not use AlsoHTTP.
func HeaderLimit(nc net.Conn) uint32 {
	if c, ok := nc.(*prefacedConn); ok {
		return c.headerLimit
	}
	return 0
}

// branch is the listener for either gRPC or HTTP. Closing it also closes its sibling.
type branch struct {
	net.Listener
	ctx      context.Context
	cancel   context.CancelFunc
	accepted chan accepted
}

func (b *branch) deliver(a accepted) bool {
	select {
	case b.accepted <- a:
		return true
	case <-b.ctx.Done():
		return false
	}
}

func (b *branch) Accept() (net.Conn, error) {
	select {
	case a := <-b.accepted:
		return a.conn, a.err
	case <-b.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (b *branch) Close() error {
	b.cancel()
	return nil
}
