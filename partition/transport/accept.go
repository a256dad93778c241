package transport

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// acceptLoop accepts peers until the listener closes. Past MaxConns a connection is closed at once.
func (t *Transport) acceptLoop() {
	delay := time.Duration(0)
	for {
		nc, err := t.cfg.Listener.Accept()
		if err != nil {
			delay = min(max(2*delay, 5*time.Millisecond), time.Second)
			if !t.pause(delay, err) {
				return
			}
			continue
		}
		delay = 0
		t.accepted(nc)
	}
}

// pause waits after a failed Accept. It returns false when the transport closes.
func (t *Transport) pause(delay time.Duration, err error) bool {
	select {
	case <-t.ctx.Done():
		return false
	default:
		t.log.Error("cannot accept connections", "error", err, "retry", delay)
	}
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-t.ctx.Done():
		return false
	}
}

func (t *Transport) accepted(nc net.Conn) {
	select {
	case t.slots <- struct{}{}:
	default:
		t.log.Warn("too many connections, closing a new one", "limit", t.cfg.MaxConns, "from", nc.RemoteAddr())
		nc.Close()
		return
	}
	if !t.track(nc) {
		nc.Close()
		return
	}
	started := t.spawn(func() {
		defer func() { <-t.slots }()
		defer t.untrack(nc)
		t.serve(nc)
	})
	if !started {
		t.untrack(nc)
	}
}

// serve runs one accepted connection from its handshake to its end.
func (t *Transport) serve(nc net.Conn) {
	under := nc
	if c, ok := nc.(interface{ NetConn() net.Conn }); ok {
		under = c.NetConn()
	}
	noDelay(under)
	if tc, ok := under.(*net.TCPConn); ok {
		_ = tc.SetKeepAliveConfig(keepAlive)
	}
	_ = nc.SetDeadline(time.Now().Add(t.cfg.DialTimeout))
	br := bufio.NewReaderSize(nc, readBuffer)
	h, err := t.receive(br, nc)
	if err != nil {
		t.tellRefused(nc, h, err)
		return
	}
	_ = nc.SetDeadline(time.Time{})
	if h.purpose == purposeSnapshot {
		t.serveSnapshot(nc, br, h.from)
		return
	}
	c := newConn(t, nc, br, h.from, h.purpose, false)
	c.enableProbes(min(h.max, maxVersion))
	t.serveConn(c)
}

// tellRefused logs why a connection was refused. It is an everyday thing that one ends before it says anything, as a
// balancer's checks do; and that somebody looks for a broker at an address which is another's by now: that is the
// caller's to log if it lasts (peer.complain).
func (t *Transport) tellRefused(nc net.Conn, h hello, err error) {
	level := hclog.Warn
	ended := errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) // the latter when this broker stops
	if ended || h.to != "" && h.to != t.cfg.Local {
		level = hclog.Debug
	}
	t.log.Log(level, "refused a connection", "from", nc.RemoteAddr(), "error", err)
}

// receive runs the acceptor's side of the handshake.
func (t *Transport) receive(br *bufio.Reader, nc net.Conn) (hello, error) {
	body, err := readGreeting(br)
	if err != nil {
		return hello{}, err
	}
	h, err := decodeHello(body)
	if err != nil {
		return h, err
	}
	w := t.answerHello(h, t.impostor(nc, h.from))
	if _, err := nc.Write(w.encode()); err != nil {
		return h, err
	}
	if w.refused {
		return h, fmt.Errorf("%w: %s", ErrRefused, w.text)
	}
	return h, nil
}

// impostor is nil if whoever has connected is the broker that it says it is.
func (t *Transport) impostor(nc net.Conn, from raft.ServerAddress) error {
	if t.cfg.Security == nil {
		return nil
	}
	return t.cfg.Security.Verify(nc, string(from))
}

// serveConn reads requests until the connection fails. A newer connection of the same peer for the same purpose
// replaces the older, which the peer has given up.
func (t *Transport) serveConn(c *conn) {
	if c.purpose.live() {
		c.answerer = newAnswerer(c)
	}
	older, ok := t.enlist(c)
	if older != nil {
		older.fail(fmt.Errorf("broker %s connected again", c.peer))
	}
	ok = ok && t.spawn(c.writeLoop)
	if ok && c.answerer != nil {
		ok = t.spawn(c.answerer.run)
	}
	if !ok {
		c.fail(ErrClosed)
		return
	}
	t.connUp(c)
	c.readLoop()
}

func (t *Transport) enlist(c *conn) (older *conn, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, false
	}
	key := inboundKey{c.peer, c.purpose}
	older = t.inbound[key]
	t.inbound[key] = c
	return older, true
}

// checkSender verifies that a request's header names the broker that the handshake named.
func checkSender(peer raft.ServerAddress, addr []byte) error {
	if len(addr) > 0 && string(addr) != string(peer) {
		return fmt.Errorf("%w: request in the name of broker %q on a connection of broker %s", errMalformed, addr, peer)
	}
	return nil
}
