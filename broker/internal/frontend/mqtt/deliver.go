package mqtt

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

func (c *conn) wake() { c.locked(func() { c.schedule(&c.delivering) }) }

// deliver sends what the session has, until it has nothing.
func (c *conn) deliver() error {
	for c.ctx.Err() == nil {
		if more, err := c.deliverBatch(); !more {
			return err
		}
		if err := c.throttle(api.UsesFetch); err != nil {
			return err
		}
	}
	return nil
}

// deliverBatch reserves memory before Next only if a large batch is likely, and does not wait for it. The session waits
// when it has a large message, so small ones never wait behind stalled clients.
func (c *conn) deliverBatch() (more bool, err error) {
	ctx, memory := c.server.Deliveries.Begin(c.ctx, 0)
	defer memory.Close()
	memory.AllowShrinking()
	memory.ChargeTo(c.Principal())
	if c.largeBatches {
		reserved := memory.TryEnter()
		if reserved {
			ctx = c.ctx // the session need not reserve again
		}
	}
	batch, err := c.session.Next(ctx)
	if err != nil || len(batch) == 0 {
		return false, err
	}
	if memory != nil {
		bytes := batchBytes(batch)
		c.largeBatches = bytes > mqtt.SmallBatch/2
		memory.Leave(bytes)
	}
	c.subscribing.Lock()
	defer c.subscribing.Unlock()
	defer memory.Sending(c.nc.Conn)()
	return c.sendBatch(batch), nil
}

func batchBytes(batch []mqtt.Delivery) (n int64) {
	for _, d := range batch {
		if d.Message != nil {
			n += int64(d.Message.Size()) + messageOverhead
		}
	}
	return n
}

// sendBatch joins small packets into one write, and does not copy large payloads.
func (c *conn) sendBatch(batch []mqtt.Delivery) bool {
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	var p packet.Packet
	out := buffer[:0]
	for i := range batch {
		toPacket(&p, &batch[i])
		head := p.AppendHead(out, c.version)
		size := len(head) - len(out) + len(p.Payload)
		if !c.fits(size) { // the standard counts it as delivered
			if p.ID != 0 {
				c.session.Acknowledge(p.ID)
			}
			c.counters.Dropped.Add(1)
			continue
		}
		countPacket(&c.counters.Sent, &p)
		var large []byte
		if len(head)+len(p.Payload) <= bufferSize {
			out = append(head, p.Payload...)
		} else {
			out, large = head, p.Payload
		}
		if len(out)+len(large) > bufferSize*3/4 {
			c.write(out, large)
			out = buffer[:0]
		}
	}
	return c.write(out)
}

// settle handles the client's answer to a delivery.
func (c *conn) settle(p *packet.Packet) error {
	if qos := c.session.DeliveredQoS(p.ID); qos != 0 && (qos == 1) != (p.Type == packet.PubAck) {
		return packet.ProtocolError.Errorf("%s is no answer to a message with QoS %d", p.Type, qos)
	}
	if p.Type != packet.PubRec || p.Reason.Failed() {
		c.session.Acknowledge(p.ID)
	} else if !c.session.Received(p.ID) {
		return c.send(&packet.Packet{Type: packet.PubRel, ID: p.ID})
	}
	return nil
}
