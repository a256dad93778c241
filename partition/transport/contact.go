package transport

import (
	"errors"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// Contact is the state of the connections with a broker. A network can let only one side connect.
type Contact struct {
	// Outbound says that the broker answers on this one's control connection, and Inbound that it sends on its own.
	Outbound, Inbound bool
	// Silent says that the broker's connection is open, but that nothing arrives on it.
	Silent bool
	// Refused says that nothing listened at the broker's address at the last attempt to connect.
	Refused bool

	// Stalled says that a connection for appends or calls makes no progress, and that dialling again has not helped.
	// This field and the following ones are set only with Outbound.
	Stalled bool
	// Lag is the present round trip of the control connection. Backlog is the longest one of the other connections,
	// including the wait behind queued requests. Neither includes a handler or a disk.
	Lag, Backlog time.Duration
}

// Contact returns the state of the connections with a broker. If this side has none, Contact begins to connect, which
// makes the other side connect too. It does not block.
func (t *Transport) Contact(broker raft.ServerAddress) (contact Contact) {
	p, now := t.peer(broker), t.now()
	out, _, _ := p.line(purposeControl)
	if out != nil {
		contact.Outbound = now-t.lastHeard(out) <= t.cfg.SilentAfter+t.cfg.ClaimEvery
	} else {
		contact.Refused = p.refusedControl()
	}
	if contact.Outbound {
		contact.Lag = p.claims.lag(out, now)
		undialled := p.checkLines(&contact, now)
		for _, use := range undialled {
			_, _, _ = p.line(use) // dials in the background, so the end of a failure is found without a request
		}
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	if in := t.inbound[inboundKey{broker, purposeControl}]; in != nil {
		contact.Inbound = now-t.lastHeard(in) <= t.cfg.SilentAfter
		contact.Silent = !contact.Inbound
	}
	return contact
}

func (p *peer) refusedControl() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unreachable != 0 && errors.Is(p.lines[purposeControl].lastErr, syscall.ECONNREFUSED)
}
