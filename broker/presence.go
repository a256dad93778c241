package broker

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/membership"
)

// A leader asks up to witnessesMax brokers about one that it misses, and waits for witnessTimeout.
const (
	witnessesMax   = 3
	witnessTimeout = time.Second
)

// methodHears asks a broker whether it hears another. Older releases lack it.
var methodHears = calls.Method[api.BrokerID, bool]{Number: peercall.BrokerHears, Request: calls.Int[api.BrokerID],
	Response: calls.Bool}

// openPresence returns the evidence on other brokers by which modules end leases.
func (b *Broker) openPresence() *presence.Detector {
	d := presence.New(presence.Config{Self: b.cfg.ID, Hears: b.hears, Dial: b.dialPeer})
	b.closers = append(b.closers, d.Close)
	return d
}

// leaseEvidence returns the evidence by which leaders end leases. A broker that says that it is sick does not count as
// overloaded, so its leases expire sooner unless it renews them.
func (b *Broker) leaseEvidence() presence.Func {
	witnesses := &presence.Witnesses{Own: b.presence.Of, Miss: b.othersMiss,
		Go: func(ask func(context.Context)) { b.wg.Go(func() { ask(b.ctx) }) }}
	return func(id api.BrokerID) presence.State {
		report, state := b.healthView().Of(id), witnesses.Of(id)
		switch {
		case b.hasLeft(id), state == presence.Absent && b.hasExited(id):
			return presence.Gone
		case report.EndsLeases(): // no proof: a broker of an older release relays the report without KeepsLeases
			return presence.Absent
		case report.Closed:
			return min(state, presence.Stalled)
		}
		return state
	}
}

// holderEvidence is the evidence by which this broker gives up its leases. Contact with a majority is no reason to wait
// longer if a leader behind a failed link may be ending them.
func (b *Broker) holderEvidence(id api.BrokerID) presence.State {
	state := b.presence.Reach(id)
	if b.healthView().Of(b.cfg.ID).LeftBehind {
		return presence.Absent
	}
	return state
}

// hasLeft reports whether a broker has announced its shutdown.
func (b *Broker) hasLeft(id api.BrokerID) bool {
	members := b.members.Load()
	if members == nil {
		return false
	}
	member, known := members.Member(int32(id))
	return known && member.State == membership.Left
}

// hasExited reports whether a broker's port refuses connections, and the broker has closed its own. A firewall would
// leave those open.
func (b *Broker) hasExited(id api.BrokerID) bool {
	contact := b.transport.Contact(metadata.ServerAddress(id))
	return contact.Refused && !contact.Silent
}

// othersMiss reports whether no other broker hears a broker. One of them must confirm that, unless there is none or the
// broker has exited. A broker that does not know the question confirms nothing.
func (b *Broker) othersMiss(ctx context.Context, id api.BrokerID) bool {
	others := peers.Select(b.node.Latest(), func(other api.BrokerID) bool { return other != id && other != b.cfg.ID })
	confirmed := len(others) == 0 || b.hasExited(id)
	heard := slices.DeleteFunc(others, func(other api.BrokerID) bool { return !b.hears(other) })
	asked := heard[:min(len(heard), witnessesMax)]
	for _, answer := range peers.AskAll(ctx, b.transport, methodHears, asked, witnessTimeout, id) {
		if answer.Response {
			return false
		}
		confirmed = confirmed || answer.Err == nil
	}
	return confirmed
}

func (b *Broker) hears(id api.BrokerID) bool {
	return b.transport.Hears(metadata.ServerAddress(id))
}

// dialPeer connects to a broker's peer address, without a handshake.
func (b *Broker) dialPeer(ctx context.Context, id api.BrokerID) (net.Conn, error) {
	addr, err := b.resolve(metadata.ServerAddress(id))
	if err != nil {
		return nil, err
	}
	if dial := b.cfg.Seams.DialPeer; dial != nil {
		return dial(ctx, "tcp", addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}
