package broker

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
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
		switch r := b.healthView().Of(id); {
		case r.EndsLeases():
			return presence.Absent
		case r.Closed:
			return min(witnesses.Of(id), presence.Stalled)
		}
		return witnesses.Of(id)
	}
}

// othersMiss reports whether another broker has answered, and none hears a broker. It is true without a third broker.
func (b *Broker) othersMiss(ctx context.Context, id api.BrokerID) bool {
	others := peers.Select(b.node.Latest(), func(other api.BrokerID) bool { return other != id && other != b.cfg.ID })
	confirmed := len(others) == 0
	heard := slices.DeleteFunc(others, func(other api.BrokerID) bool { return !b.hears(other) })
	asked := heard[:min(len(heard), witnessesMax)]
	for _, answer := range peers.AskAll(ctx, b.transport, methodHears, asked, witnessTimeout, id) {
		if answer.Response {
			return false
		}
		confirmed = confirmed || answer.Err == nil || errors.Is(answer.Err, transport.ErrNoHandler)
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
