package transport

import (
	"errors"
	"syscall"

	"github.com/hashicorp/raft"
)

// Contact is the state of the two control connections with a broker. A network can let only one side connect.
type Contact struct {
	// Outbound says that the broker answers on this one's connection, and Inbound that it sends on its own.
	Outbound, Inbound bool
	// Silent says that the broker's connection is open, but that nothing arrives on it.
	Silent bool
	// Refused says that nothing listened at the broker's address at the last attempt to connect.
	Refused bool
}

// Contact returns the state of the connections with a broker. If this side has none, Contact begins to connect, which
// makes the other side connect too. It does not block.
func (t *Transport) Contact(broker raft.ServerAddress) (contact Contact) {
	p, now := t.peer(broker), t.now()
	if out, _, _ := p.line(purposeControl); out != nil {
		contact.Outbound = now-t.lastHeard(out) <= t.cfg.SilentAfter+t.cfg.ClaimEvery
	} else {
		contact.Refused = p.refusedControl()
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
