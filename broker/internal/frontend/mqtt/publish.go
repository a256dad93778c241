package mqtt

import (
	"cmp"
	"errors"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// messageOverhead is the memory of an empty message on its way to the log, and propertyOverhead that of a property.
const (
	messageOverhead  = 512
	propertyOverhead = 80
)

var ackTypes = [...]packet.Type{1: packet.PubAck, 2: packet.PubRec}

var errAboveMaximum error = api.Errorf(api.CodeMessageTooLarge, "the packet exceeds the Maximum Packet Size in CONNACK")

func (c *conn) publish(p *packet.Packet) error {
	if err := checkText(p); err != nil {
		return err
	}
	if err := c.topics.resolve(p); err != nil {
		return err
	}
	if p.QoS == 2 && !c.holdID(p.ID) {
		return packet.ReceiveMaximumExceeded.Errorf("more than %d messages wait for PUBREL", mqtt.MaxInFlight)
	}
	m := toMessage(p)
	// A small packet has no reservation yet, and an alias or properties can make a message larger than its packet.
	if size := m.Size() + len(m.Properties)*propertyOverhead; int64(size) > c.in.reserved {
		c.releaseInput()
		if err := c.reserveInput(size); err != nil {
			return err
		}
	}
	a := c.expect(ackTypes[p.QoS], p.ID)
	if c.ownMaxPacket > 0 && c.in.size > c.ownMaxPacket {
		a.published(errAboveMaximum)
	} else {
		panics.Cleanup(func() { c.session.Publish(m, p.ID, a.published) }, func() { a.done(mqtt.ErrUnavailable) })
	}
	// The reader waits after a message, because it would hold request memory if it waited before one.
	if err := c.await(c.ctx, c.acks.haveRoom); err != nil {
		return err
	}
	return c.throttlePublisher()
}

// published is done for the outcome of a PUBLISH. A queue's refusal must not close the connection, because the client
// would then repeat a message that MQTT's subscribers have, for as long as the queue refuses it. The same holds for a
// reserved topic, which no repetition can reach.
func (p *pending) published(err error) {
	switch c := p.conn; {
	case err == nil, !p.survives(err):
		p.done(err)
	case c.version < packet.V5, p.id == 0:
		p.done(nil)
	case p.answer == packet.PubRec: // the client will send no PUBREL, and may use the packet ID again
		c.session.Release(p.id, func(_ bool, failure error) { p.done(cmp.Or(failure, err)) })
	default:
		p.done(err)
	}
}

// survives reports whether the connection goes on after a refusal.
func (p *pending) survives(err error) bool {
	switch c := p.conn; {
	case err == errAboveMaximum: // Paho ignores the limit, and after a disconnection would repeat the message for ever
		return p.id != 0
	case api.CodeOf(err) != api.CodeTopicNotAuthorized:
		return errors.Is(err, mqtt.ErrQueueRefused) || errors.Is(err, mqtt.ErrReserved)
	case p.id != 0: // in earlier versions, any acknowledgement says that the message is stored
		return c.version == packet.V5
	default: // a client that could not connect now is disconnected
		return !c.SessionOver() && c.session.Admitted()
	}
}

// holdID counts a message with QoS 2 against the Receive Maximum. Other messages only meet backpressure, and so do
// clients before version 5, which cannot know the limit.
func (c *conn) holdID(id uint16) bool {
	if c.version < packet.V5 {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.acks.unreleased == nil {
		c.acks.unreleased = map[uint16]bool{}
	}
	c.acks.unreleased[id] = true
	return len(c.acks.unreleased) <= mqtt.MaxInFlight
}

func (c *conn) release(id uint16) error {
	c.locked(func() { delete(c.acks.unreleased, id) })
	a := c.expect(packet.PubComp, id)
	// An unknown packet ID is no error: a client repeats its PUBREL if a reconnect has lost the PUBCOMP.
	c.session.Release(id, func(_ bool, err error) { a.done(err) })
	return c.await(c.ctx, c.acks.haveRoom)
}
