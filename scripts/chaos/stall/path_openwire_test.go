package stall

import "context"

var openwirePaths = []path{
	{listener: "openwire", name: "queue", create: amqpCreateQueue, send: openwireSend,
		receive: openwireReceive(openwireQueue, false), competing: true, stallSenders: true},
	{listener: "openwire", name: "browse", create: amqpCreateQueue, receive: openwireReceive(openwireQueue, true)},
	{listener: "openwire", name: "topic", send: amqpSend("amq.topic"), receive: openwireReceive(openwireTopic, false),
		live: true, tinyCount: 1000},
}

const (
	openwireFormat, openwireConnection, openwireConsumer, openwireBytesMessage byte = 1, 3, 5, 24
	openwireError, openwireResponse, openwireException                         byte = 16, 30, 31
	openwireQueue, openwireTopic, openwireMessageID                            byte = 100, 101, 110
	openwireConnectionID, openwireConsumerID, openwireProducerID               byte = 120, 122, 123
)

// openwireConn speaks version 12 in the loose encoding, in which zeros are fields that are null, false or 0.
type openwireConn struct{ *pushConn }

// openwireObject begins an object whose first field is a string.
func openwireObject(kind byte, name string) []byte { return pack(true, kind, true, sized16(name)) }

func openwireCommand(kind byte, fields ...any) []byte {
	return sized32(kind, uint32(1), true, pack(fields...))
}

func (c openwireConn) awaitResponse() {
	for c.err == nil {
		frame := c.read(max(c.readSize(), 1))
		c.require(frame[0] != openwireError && frame[0] != openwireException, frame)
		if frame[0] == openwireResponse {
			return
		}
	}
}

func openwireDial(a *actor) openwireConn {
	c := openwireConn{pushDial(a, a.addr("openwire"), "")}
	c.write(sized32(openwireFormat, "ActiveMQ", uint32(12), true, sized32(zeros(4))),
		openwireCommand(openwireConnection, openwireObject(openwireConnectionID, a.id), zeros(10)))
	c.awaitResponse()
	return c
}

func openwireSend(_ context.Context, a *actor, bodies [][]byte) error {
	const persistent = true
	c, producer := openwireDial(a), pack(openwireObject(openwireProducerID, a.id), int64(1), int64(1))
	var frames []byte
	for i, body := range bodies {
		id := pack(true, openwireMessageID, zeros(1), producer, int64(i+1), zeros(8))
		frames = append(frames, openwireCommand(openwireBytesMessage, producer,
			openwireObject(openwireQueue, a.destination), zeros(2), id, zeros(7), persistent, zeros(19),
			true, sized32(body), zeros(38))...)
	}
	c.write(frames)
	for range bodies {
		c.awaitResponse()
	}
	return c.err
}

func openwireReceive(kind byte, browser bool) func(context.Context, *actor) error {
	return func(_ context.Context, a *actor) error {
		const prefetch = int32(32767)
		c := openwireDial(a)
		c.write(openwireCommand(openwireConsumer, openwireObject(openwireConsumerID, a.id), int64(1), int64(1), browser,
			openwireObject(kind, a.destination), prefetch, zeros(18)))
		if kind == openwireTopic { // the messages of a queue may precede the response
			c.awaitResponse()
		}
		return c.listen()
	}
}
