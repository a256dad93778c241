package broker

import (
	"cmp"
	"context"
	"fmt"
	"net"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/kafka"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// listen takes the ports; nobody is accepted yet.
func (b *Broker) listen(ctx context.Context) error {
	err := b.resolveListenHosts(ctx)
	if err != nil {
		return err
	}
	for _, l := range b.cfg.listeners() {
		suspendable := l.protocol == kafka.Protocol && l.socket == nil
		if l.socket, err = b.listenOn(l.socket, l.addr); err != nil && l.optional {
			b.log.Warn(l.protocol.Title+" are not served: choose another --"+l.protocol.AddrOption(), "error", err)
			continue
		} else if err != nil {
			name := server.ListenerLabel(l.name)
			return fmt.Errorf("listening for %s clients, listener %s: %w", l.protocol.Title, name, err)
		}
		if suspendable {
			l.socket = server.NewSuspendable(l.socket, func(addr string) (net.Listener, error) { return b.listenOn(nil, addr) })
		}
		l.advertised = advertised(l.advertised, b.cfg.AdvertiseHost, l.socket.Addr())
		b.listeners = append(b.listeners, l)
		b.closers = append(b.closers, func() { _ = l.socket.Close() })
	}
	if b.peerLn, err = b.listenOn(b.cfg.Seams.PeerListener, b.cfg.PeerAddr); err != nil {
		return fmt.Errorf("listening for brokers: %w", err)
	}
	b.peerLn = b.protect(b.peerLn)
	b.closers = append(b.closers, func() { _ = b.peerLn.Close() })
	b.grpcAddr = b.Addr("grpc")
	b.peerAddr = advertised(b.cfg.AdvertisePeerAddr, b.cfg.AdvertiseHost, b.peerLn.Addr())
	return nil
}

func (b *Broker) listenOn(given net.Listener, addr string) (net.Listener, error) {
	if given != nil {
		return given, nil
	}
	if b.cfg.Seams.Listen != nil {
		return b.cfg.Seams.Listen(addr)
	}
	l, err := net.Listen("tcp", cmp.Or(b.resolved[addr], addr))
	if err != nil {
		return nil, err
	}
	return b.descriptors.Listener(l), nil
}

// advertised is the address that others are told: explicit (host:port or just host), else the common host, else the
// address listened on, where "everywhere" becomes this machine's first address that is not loopback.
func advertised(explicit, host string, listening net.Addr) string {
	lhost, port, err := net.SplitHostPort(listening.String())
	if err != nil {
		return listening.String()
	}
	if h, p, err := net.SplitHostPort(explicit); err == nil {
		return net.JoinHostPort(h, p)
	}
	switch {
	case explicit != "":
		return net.JoinHostPort(explicit, port)
	case host != "":
		return net.JoinHostPort(host, port)
	}
	if ip := net.ParseIP(lhost); ip != nil && ip.IsUnspecified() {
		lhost = outwardIP()
	}
	return net.JoinHostPort(lhost, port)
}

// outwardIP is the machine's first address that others may reach, or loopback if it has none.
func outwardIP() string {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return "127.0.0.1"
	}
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && n.IP.To4() != nil {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}

func (b *Broker) gossipAdvertise() string {
	if b.cfg.AdvertiseGossipAddr != "" {
		return b.cfg.AdvertiseGossipAddr
	}
	if b.cfg.AdvertiseHost != "" {
		return b.cfg.AdvertiseHost
	}
	host, _, err := net.SplitHostPort(b.cfg.GossipAddr)
	if ip := net.ParseIP(host); err == nil && (host == "" || ip != nil && ip.IsUnspecified()) {
		return outwardIP()
	}
	return ""
}

// GRPCAddr is the address that clients use, known after Start even if port 0 was asked for.
func (b *Broker) GRPCAddr() string { return b.grpcAddr }

// PeerAddr is the address that other brokers use.
func (b *Broker) PeerAddr() string { return b.peerAddr }

// self is where clients reach this broker.
func (b *Broker) self() api.Endpoint {
	return api.Endpoint{ID: b.cfg.ID, Host: b.grpcAddr, Kafka: b.kafkaAddrs(), Rack: b.cfg.Rack}
}

func (b *Broker) listenersOf(protocol string) (of []listener) {
	for _, l := range b.listeners {
		if l.protocol.Name == protocol {
			of = append(of, l)
		}
	}
	return of
}

// Addr is the advertised address of a protocol, by its name in ReadyLine; empty if the protocol is disabled.
func (b *Broker) Addr(protocol string) string {
	for _, l := range b.listenersOf(protocol) {
		if l.name != l.protocol.Listener || l.certificateOnly {
			continue
		}
		if a, ok := l.socket.Addr().(*net.TCPAddr); ok && a.IP.IsLoopback() && l.protocol == console.Protocol {
			return a.String() // the console stays on loopback by default, even with an advertised host
		}
		return l.advertised
	}
	return ""
}

// SQSAddr is where SQS clients connect; empty: they cannot.
func (b *Broker) SQSAddr() string { return b.Addr("sqs") }

// PubSubAddr is where Pub/Sub clients connect; empty: they cannot.
func (b *Broker) PubSubAddr() string { return b.Addr("pubsub") }

// ConsoleAddr is where browsers find the console; empty if it is not served.
func (b *Broker) ConsoleAddr() string { return b.Addr("console") }

// MetricsAddr is where metrics are served; empty if they are not.
func (b *Broker) MetricsAddr() string {
	if l := b.listenersOf("console"); len(l) > 0 {
		return l[0].socket.Addr().String()
	}
	return ""
}

// ConsoleURL is a link to the console; empty if it is not served.
func (b *Broker) ConsoleURL() string {
	switch addr := b.ConsoleAddr(); {
	case addr == "":
		return ""
	case b.security != nil:
		return "https://" + addr + "/"
	default:
		return "http://" + addr + "/"
	}
}

// GossipAddr is the address to put in another broker's Join.
func (b *Broker) GossipAddr() string {
	if m := b.members.Load(); m != nil {
		return m.LocalAddr()
	}
	return ""
}
