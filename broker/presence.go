package broker

import (
	"context"
	"net"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// openPresence returns the evidence on other brokers by which modules end leases.
func (b *Broker) openPresence() *presence.Detector {
	d := presence.New(presence.Config{Self: b.cfg.ID, Hears: b.hears, Dial: b.dialPeer})
	b.closers = append(b.closers, d.Close)
	return d
}

// presenceOf counts a broker that has given up its leases as absent, so that they expire soon.
func (b *Broker) presenceOf(id api.BrokerID) presence.State {
	if b.endsLeases(id) {
		return presence.Absent
	}
	return b.presence.Of(id)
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
