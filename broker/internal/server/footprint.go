package server

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/server/overload"
	"github.com/flotilla-log/flotilla/broker/rate"
)

const (
	// backlogBytes is what is assumed to wait behind the write to a stalled client.
	backlogBytes = 1 << 20
	// unansweredMax is the largest request. Some messages are never answered, so their sum says little beyond that.
	unansweredMax = 32 << 20
	// unansweredHalfLife lets the broker forget such messages, which it has long stored.
	unansweredHalfLife = 2 * time.Second
	// OverloadReason is what clients are told when they are disconnected for lack of memory.
	OverloadReason = "the broker is short of memory: connect again"
)

// footprint estimates the memory of a limited server's connection from its traffic. It thus includes what no pool
// counts.
type footprint struct {
	unanswered atomic.Int64 // bytes that were read since the last write, as of readAt
	unsent     atomic.Int64 // bytes of the writes in progress
	written    atomic.Int64 // bytes of the writes that have ended
	// These are ages of the connection.
	readAt, wroteAt, pausedUntil atomic.Int64
}

func (c *Conn) age() time.Duration { return time.Since(c.client.since) }

// noteRead may overlap with a write, which only makes the estimate too high until it decays.
func (c *Conn) noteRead(bytes int) {
	if c.conns.limited {
		age := c.age()
		c.footprint.unanswered.Store(min(c.unansweredAt(age)+int64(bytes), unansweredMax))
		c.footprint.readAt.Store(int64(age))
	}
}

func (c *Conn) unansweredAt(age time.Duration) int64 {
	halvings := age/unansweredHalfLife - time.Duration(c.footprint.readAt.Load())/unansweredHalfLife
	return c.footprint.unanswered.Load() >> max(halvings, 0)
}

func (c *Conn) beginWrite(bytes int) {
	if c.conns.limited {
		c.footprint.wroteAt.Store(int64(c.age()))
		c.footprint.unanswered.Store(0)
		c.footprint.unsent.Add(int64(bytes))
	}
}

func (c *Conn) endWrite(bytes int) {
	if c.conns.limited {
		c.footprint.unsent.Add(-int64(bytes))
		c.footprint.written.Add(int64(bytes))
	}
}

func (c *Conn) stalled() bool { return c.blockedFor(TransferTime(c.footprint.unsent.Load())) }

// discardUnsent makes Close reset a connection whose client does not read. The kernel would otherwise keep its full
// send buffer for minutes.
func (c *Conn) discardUnsent() {
	if tcp, ok := socketOf(c).(*net.TCPConn); ok && c.blockedFor(evictStep) {
		_ = tcp.SetLinger(0) // the connection also closes without it
	}
}

func (c *Conn) blockedFor(d time.Duration) bool {
	return c.footprint.unsent.Load() > 0 && c.age()-time.Duration(c.footprint.wroteAt.Load()) >= d
}

func (c *Conn) pauseReads(d time.Duration) { c.footprint.pausedUntil.Store(int64(c.age() + d)) }

// awaitPause waits for one pause only, so that a paused connection still notices its deadline and its end.
func (c *Conn) awaitPause() {
	if c.footprint.pausedUntil.Load() != 0 {
		until := time.Duration(c.footprint.pausedUntil.Swap(0))
		time.Sleep(until - c.age())
	}
}

// Holders describes the open connections for package overload.
func (s *Server) Holders() (all []overload.Client) {
	s.Conns.eachOpen(func(c *Conn) {
		perSecond := int64(c.client.traffic.ReadKind(rate.PublishedBytes).PerSecond)
		h := overload.Client{Protocol: s.Name, Addr: c.client.addr, Stalled: c.stalled(),
			Bytes: c.footprint.unsent.Load() + max(c.unansweredAt(c.age()), perSecond),
			Pause: c.pauseReads, Disconnect: c.disconnectOverloaded}
		if h.Stalled {
			h.Bytes += backlogBytes
		}
		if user := c.user.Load(); user != nil {
			h.User = user.Name
		}
		all = append(all, h)
	})
	return all
}

func (c *Conn) disconnectOverloaded() {
	switch in := c.client.introduction.Load(); {
	case in == nil, c.stalled(): // it would not get an error
		c.disconnect(nil, OverloadReason)
	case in.Overloaded != nil:
		c.disconnect(in.Overloaded, OverloadReason)
	default:
		c.disconnect(in.Disconnect, OverloadReason)
	}
}
