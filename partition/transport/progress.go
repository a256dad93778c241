package transport

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// A network can lose one connection while the heartbeats pass on another. A late reply does not show that, because
// handlers and disks may take any time. So each connection for appends or calls proves its own progress:
//
//  1. While requests are under way, the dialler queues a probe behind them. The acceptor's reader returns it at once.
//  2. A probe can wait behind a large frame. So an acceptor that reads and has nothing to send sends a receipt.
//  3. A connection has stalled if a probe is under way and no byte arrives. It is closed, and the next use dials again.
//  4. If the next connection stalls too, or cannot be made, Contact reports that.
//
// On a control connection, the rounds of claims serve as probes. A snapshot's connection has SnapshotTimeout.

const (
	// probingVersion is the first version of the protocol that has probes and receipts.
	probingVersion = 3
	// attemptsMax is the number of stalls or failed dials in a row after which dialling again has not helped.
	attemptsMax = 2
	// stallMemory is how long a stall counts while nothing dials again. It exceeds raft's longest back-off.
	stallMemory = 15 * time.Second
)

var errStalled = fmt.Errorf("no progress: %w", ErrTimeout)

// probeEvery is the least time between two probes of a connection, and the time after which a receipt is due.
func (t *Transport) probeEvery() time.Duration { return t.cfg.ControlTimeout / 2 }

// stallAfter exceeds ControlTimeout, so the control connection finds a peer that is silent as a whole first.
func (t *Transport) stallAfter() time.Duration { return 2 * t.cfg.ControlTimeout }

// progress is the state of a connection's probes. Times are in the transport's clock.
type progress struct {
	enabled bool
	opened  time.Duration
	reading atomic.Bool // the reader waits for the network

	// These are only the sweeper's.
	settledAt time.Duration // when the acceptor last owed no receipt
	stalled   bool

	mu              sync.Mutex // innermost
	underWay        bool
	sent, roundTrip time.Duration // of the last probe, and of the last one that has returned
}

// enableProbes is called before the connection is used, with the version that its handshake has chosen.
func (c *conn) enableProbes(version uint16) {
	p := &c.progress
	p.enabled = version >= probingVersion && c.purpose != purposeControl
	p.opened = c.t.now()
	p.settledAt = p.opened
}

// progressReader notes each part of a frame that arrives.
type progressReader struct{ c *conn }

func (r progressReader) Read(b []byte) (int, error) {
	c := r.c
	if c.br.Buffered() > 0 {
		return c.br.Read(b)
	}
	c.progress.reading.Store(true)
	n, err := c.br.Read(b)
	c.progress.reading.Store(false)
	if n > 0 {
		c.lastRead.Store(int64(c.t.now()))
	}
	return n, err
}

// checkProgress is the sweeper's step for all connections.
func (t *Transport) checkProgress(now time.Duration) {
	for _, c := range t.conns("") {
		switch {
		case !c.progress.enabled, c.progress.stalled:
		case !c.dialled:
			c.sendReceipt(now)
		case c.hasStalled(now):
			c.progress.stalled = true
			t.peer(c.peer).noteStall(c, now)
			t.spawn(c.endStalled) // logging and closing TLS can block
		default:
			c.sendProbe(now)
		}
	}
}

// hasStalled blames the network only while the reader waits for it.
func (c *conn) hasStalled(now time.Duration) bool {
	quiet := min(c.progress.waited(now), now-c.t.lastHeard(c))
	return quiet >= c.t.stallAfter() && c.progress.reading.Load()
}

func (c *conn) endStalled() {
	c.fail(errStalled)
	c.t.log.Info("closed a peer connection that made no progress", "broker", c.peer, "purpose", c.purpose)
}

func (c *conn) sendProbe(now time.Duration) {
	c.mu.Lock()
	busy := len(c.pending) > 0
	c.mu.Unlock()
	p := &c.progress
	p.mu.Lock()
	due := busy && !p.underWay && now-p.sent >= c.t.probeEvery()
	if due {
		p.underWay, p.sent = true, now
	}
	p.mu.Unlock()
	if due {
		c.post(emptyFrame(header{kind: kindProbe}))
	}
}

// sendReceipt also covers a reader that is busy with a request, since a new connection would not help it.
func (c *conn) sendReceipt(now time.Duration) {
	p, written := &c.progress, c.lastWrite.Load()
	owed := c.lastRead.Load() > written || !p.reading.Load()
	switch {
	case !owed, c.out.held() > 0:
		p.settledAt = now
	case now-max(p.settledAt, time.Duration(written)) >= c.t.probeEvery():
		c.post(emptyFrame(header{kind: kindReceipt}))
	}
}

// dispatchProbe returns a probe to the dialler, or notes there that it has returned.
func (c *conn) dispatchProbe() {
	if !c.dialled {
		c.post(emptyFrame(header{kind: kindProbe}))
		return
	}
	p := &c.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	p.underWay, p.roundTrip = false, c.t.now()-p.sent
}

// waited returns the age of the probe under way, or 0.
func (p *progress) waited(now time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.underWay {
		return 0
	}
	return now - p.sent
}

// backlog returns how long the probe under way is likely to take, or 0 without one.
func (p *progress) backlog(now time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.underWay {
		return 0
	}
	return max(now-p.sent, p.roundTrip)
}

// setbacks counts what has gone wrong in a row with the connections of one line. peer.mu guards it.
type setbacks struct {
	stalls, failedDials int
	stalledAt           time.Duration
}

func (p *peer) noteStall(c *conn, now time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.lines[c.purpose]
	l.stalls++
	l.stalledAt = now
}

// noteDial counts the dials that the network fails. Lane 0 replaces a further lane. A new control connection ends an
// outage of the whole link, which says nothing about single connections. mu is held.
func (p *peer) noteDial(use purpose, err error) {
	switch {
	case use == purposeControl && err == nil:
		for _, l := range p.lines {
			l.setbacks = setbacks{}
		}
	case err == nil, errors.Is(err, ErrRefused), use.furtherLane():
		p.lines[use].failedDials = 0
	default:
		p.lines[use].failedDials++
	}
}

// outlivedStall reports whether the line has worked for a while since its last stall, or is no longer used. One answer
// is no proof, because a network may drop only large packets.
func (t *Transport) outlivedStall(l *line, now time.Duration) bool {
	c := l.conn
	if c == nil {
		return now-l.stalledAt >= stallMemory
	}
	quiet := min(c.progress.waited(now), now-time.Duration(c.lastRead.Load()))
	return now-c.progress.opened >= t.stallAfter() && quiet < t.probeEvery()
}

// checkLines fills in what a Contact says about appends and calls. It returns the lines whose last dial has failed.
func (p *peer) checkLines(contact *Contact, now time.Duration) (undialled []purpose) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for use, l := range p.lines {
		if l.stalls > 0 && p.t.outlivedStall(l, now) {
			l.stalls = 0
		}
		if max(l.stalls, l.failedDials) >= attemptsMax {
			contact.Stalled = true
		}
		if l.failedDials > 0 {
			undialled = append(undialled, use)
		}
		if l.conn != nil {
			contact.Backlog = max(contact.Backlog, l.conn.progress.backlog(now))
		}
	}
	return undialled
}
