package scalesim

import (
	"bytes"
	"context"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// gossipTransport implements memberlist.Transport.
type gossipTransport struct {
	*listener
	b       *broker
	packets chan *memberlist.Packet
}

func (g *gossipTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return g.b.addr(gossipPort).IP, gossipPort, nil
}

func (g *gossipTransport) WriteTo(p []byte, addr string) (time.Time, error) {
	if !g.b.running() {
		return time.Now(), nil
	}
	_, arrives := g.b.send(len(p))
	packet := &memberlist.Packet{Buf: bytes.Clone(p), From: g.addr, Timestamp: arrives}
	time.AfterFunc(time.Until(arrives), func() {
		if to := g.b.c.byAddr[addr].broker.Load(); to.running() {
			to.compute(to.c.costs.message(len(packet.Buf)))
			select {
			case to.gossip.packets <- packet:
			default: // the socket's buffer is full
			}
		}
	})
	return time.Now(), nil
}

func (g *gossipTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(g.b.ctx, timeout)
	defer cancel()
	return g.b.dial(ctx, "tcp", addr)
}

func (g *gossipTransport) PacketCh() <-chan *memberlist.Packet { return g.packets }
func (g *gossipTransport) StreamCh() <-chan net.Conn           { return g.conns }
func (g *gossipTransport) Shutdown() error                     { return g.Close() }
