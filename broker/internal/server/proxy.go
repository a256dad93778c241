package server

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pires/go-proxyproto"
)

const (
	// proxyHeaderTimeout is how long a proxy may take to send the header.
	proxyHeaderTimeout = 10 * time.Second
	// proxyPendingMax bounds the connections of one listener that wait for their header.
	proxyPendingMax = 1000
	// proxyWarnEvery limits the warnings of one listener about invalid headers.
	proxyWarnEvery = 10 * time.Second
)

// proxyListener reads the PROXY protocol header of connections from trusted addresses. The header is mandatory for
// them: if it were optional, a client behind a proxy that adds none could send its own.
//
// Accept returns a connection only after its header, because the layers above ask for its address in their accept
// loop. Each header is read on its own goroutine, so that a slow one delays no other connection.
type proxyListener struct {
	net.Listener
	server   *Server
	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	accepted chan accepted
	warned   atomic.Int64 // Unix seconds
}

type accepted struct {
	conn net.Conn
	err  error
}

func (s *Server) acceptProxies(next net.Listener) net.Listener {
	l := &proxyListener{Listener: next, server: s, accepted: make(chan accepted)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	s.Go(l.run)
	return l
}

func (l *proxyListener) run() {
	pending := make(chan struct{}, proxyPendingMax)
	for l.ctx.Err() == nil {
		nc, err := l.Listener.Accept()
		if err != nil || !Within(nc.RemoteAddr().String(), l.server.Proxies) {
			l.deliver(nc, err)
			continue
		}
		pending <- struct{}{} // Close frees all places
		l.server.Go(func() {
			l.admit(nc)
			<-pending
		})
	}
}

// FromProxy reports whether a plaintext request has come from one of Config.Proxies, or from one of httpProxies.
func FromProxy(r *http.Request, httpProxies []netip.Prefix) bool {
	_, proxied := layerOf[*proxiedConn](ConnOf(r))
	return proxied || Within(r.RemoteAddr, httpProxies)
}

// Within reports whether an address is in one of the networks.
func Within(hostPort string, networks []netip.Prefix) bool {
	addr, err := netip.ParseAddrPort(hostPort)
	return err == nil && slices.ContainsFunc(networks, func(p netip.Prefix) bool {
		return p.Contains(addr.Addr().Unmap().WithZone(""))
	})
}

func (l *proxyListener) admit(nc net.Conn) {
	ctx, cancel := context.WithTimeout(l.ctx, proxyHeaderTimeout)
	defer cancel()
	keep := context.AfterFunc(ctx, func() { _ = nc.Close() })
	c := &proxiedConn{Conn: nc, remote: nc.RemoteAddr()}
	err := l.server.Panics.Call(l.server.Name, "PROXY header", c.readHeader)
	if keep() && err == nil {
		l.deliver(c, nil)
		return
	}
	if err != nil && !errors.Is(err, errSilent) && time.Since(time.Unix(l.warned.Load(), 0)) >= proxyWarnEvery {
		l.warned.Store(time.Now().Unix())
		l.server.Logger.Warn("closing a connection from a trusted proxy: it has no valid PROXY protocol header",
			"proxy", nc.RemoteAddr().String(), "error", err)
	}
	_ = nc.Close()
}

func (l *proxyListener) deliver(nc net.Conn, err error) {
	select {
	case l.accepted <- accepted{nc, err}:
	case <-l.ctx.Done():
		if err == nil {
			_ = nc.Close()
		}
	}
}

func (l *proxyListener) Accept() (net.Conn, error) {
	select {
	case a := <-l.accepted:
		return a.conn, a.err
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (l *proxyListener) Close() error {
	l.cancel()
	return l.Listener.Close()
}

// proxiedConn is a connection with the client address from its PROXY header.
type proxiedConn struct {
	net.Conn
	remote net.Addr
	ahead  []byte // client data that was read with the header
}

// errSilent is the result of a TCP health check, which connects and sends nothing.
var errSilent = errors.New("the connection ended before its first byte")

// readHeader keeps the proxy's own address if the header names no TCP client, as in a health check.
func (c *proxiedConn) readHeader() error {
	in := bufio.NewReaderSize(c.Conn, 256)
	if _, err := in.Peek(1); err != nil {
		return errSilent
	}
	h, err := proxyproto.Read(in)
	if err != nil {
		return err
	}
	if source, _, ok := h.TCPAddrs(); ok && h.Command.IsProxy() {
		c.remote = source
	}
	c.ahead, err = in.Peek(in.Buffered())
	return err
}

func (c *proxiedConn) RemoteAddr() net.Addr { return c.remote }

func (c *proxiedConn) NetConn() net.Conn { return c.Conn }

func (c *proxiedConn) Read(b []byte) (int, error) {
	if len(c.ahead) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.ahead)
	c.ahead = c.ahead[n:]
	return n, nil
}
