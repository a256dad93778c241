package mqtt

import (
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// countPacket counts a packet, but not its bytes.
func countPacket(f *mqtt.Flow, p *packet.Packet) {
	f.Packets.Add(1)
	if p.Type == packet.Publish {
		f.Messages.Add(1)
		f.PayloadBytes.Add(int64(len(p.Payload)))
	}
}

// countForTenant switches to the counters of the session's tenant, and adds the packets of the login to them.
func (c *conn) countForTenant() {
	login := c.counters
	c.counters = c.session.Counters()
	c.counters.Connections.Add(1)
	c.counters.Received.Packets.Add(login.Received.Packets.Load())
	c.counters.Received.Bytes.Add(login.Received.Bytes.Load())
	c.counters.Sent.Packets.Add(login.Sent.Packets.Load())
	c.counters.Sent.Bytes.Add(login.Sent.Bytes.Load())
}
