package stall

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
)

var amqpPaths = []path{
	{listener: "amqp", name: "consume", create: amqpCreateQueue, send: amqpSend(""), receive: amqpConsume(false, nil),
		competing: true, stallSenders: true},
	{listener: "amqp", name: "consume-no-ack", create: amqpCreateQueue, receive: amqpConsume(true, nil), competing: true},
	{listener: "amqp", name: "get", create: amqpCreateQueue, receive: amqpGet, competing: true, tinyCount: 30_000},
	{listener: "amqp", name: "stream",
		receive: amqpConsume(false, pack(sized8("x-stream-offset"), "S", sized32("first")))},
	{listener: "amqp", name: "exclusive", send: amqpSend("amq.direct"), receive: amqpExclusive, live: true,
		tinyCount: 1000},
	{listener: "amqp", name: "direct-reply-to", create: amqpCreateQueue, receive: amqpReplies, publishes: true,
		largeCount: 1, tinyCount: 1},
	{listener: "amqp", name: "return", create: amqpCreateQueue, receive: amqpReturns, largeCount: 1, tinyCount: 1},
}

// A method is its class and its number. That of its answer is one higher.
const (
	amqpStart, amqpTune, amqpOpen, amqpClose uint32 = 10<<16 | 10, 10<<16 | 30, 10<<16 | 40, 10<<16 | 50
	amqpOpenChannel, amqpCloseChannel        uint32 = 20<<16 | 10, 20<<16 | 40
	amqpDeclare, amqpBind                    uint32 = 50<<16 | 10, 50<<16 | 20
	amqpQos, amqpBasicConsume, amqpPublish   uint32 = 60<<16 | 10, 60<<16 | 20, 60<<16 | 40
	amqpBasicGet                             uint32 = 60<<16 | 70
)

const amqpFrameMax = 128 << 10

type amqpConn struct{ *pushConn }

func amqpFrame(kind byte, channel uint16, parts ...any) []byte {
	return pack(kind, channel, sized32(parts...), "\xce")
}

func amqpMethod(method uint32, arguments ...any) []byte {
	channel := uint16(1)
	if method < amqpOpenChannel {
		channel = 0
	}
	return amqpFrame(1, channel, method, pack(arguments...))
}

func amqpMessage(exchange, key string, mandatory bool, properties, body []byte) []byte {
	b := pack(amqpMethod(amqpPublish, zeros(2), sized8(exchange), sized8(key), mandatory),
		amqpFrame(2, 1, uint16(60), zeros(2), uint64(len(body)), properties))
	for part := range slices.Chunk(body, amqpFrameMax-8) {
		b = append(b, amqpFrame(3, 1, part)...)
	}
	return b
}

// next returns a frame's payload, and its method if it has one.
func (c amqpConn) next() (method uint32, payload []byte) {
	kind := c.read(3)[0]
	payload = c.read(c.readSize())
	c.read(1)
	if kind == 1 && c.err == nil {
		method = binary.BigEndian.Uint32(payload)
	}
	c.require(method != amqpClose && method != amqpCloseChannel, payload)
	return method, payload
}

func (c amqpConn) await(want uint32) {
	for method := uint32(0); method != want && c.err == nil; {
		method, _ = c.next()
	}
}

func (c amqpConn) call(method uint32, arguments ...any) {
	c.write(amqpMethod(method, arguments...))
	c.await(method + 1)
}

func amqpDial(a *actor) amqpConn {
	c := amqpConn{pushDial(a, a.addr("amqp"), "")}
	c.write("AMQP\x00\x00\x09\x01")
	c.await(amqpStart)
	c.write(amqpMethod(amqpStart+1, sized32(), sized8("PLAIN"), sized32("\x00guest\x00guest"), sized8("en_US")))
	c.await(amqpTune)
	c.write(amqpMethod(amqpTune+1, uint16(1), uint32(amqpFrameMax), zeros(2)))
	c.call(amqpOpen, sized8("/"), zeros(2))
	c.call(amqpOpenChannel, zeros(1))
	return c
}

func (c amqpConn) declareExclusive() {
	const exclusive = byte(4)
	c.call(amqpDeclare, zeros(2), sized8(c.actor.id), exclusive, sized32())
}

func (c amqpConn) consume(queue string, noAck bool, arguments []byte) {
	var flags byte
	if noAck {
		flags = 2
	}
	c.call(amqpBasicConsume, zeros(2), sized8(queue), sized8("c"), flags, sized32(arguments))
}

func amqpCreateQueue(_ context.Context, a *actor) error {
	const durable = byte(2)
	c := amqpDial(a)
	c.call(amqpDeclare, zeros(2), sized8(a.destination), durable, sized32())
	return c.err
}

// amqpSend closes its channel, which waits until the messages are stored. A queue in memory drops them when it is full.
func amqpSend(exchange string) func(context.Context, *actor, [][]byte) error {
	return func(_ context.Context, a *actor, bodies [][]byte) error {
		c := amqpDial(a)
		var frames []byte
		for _, body := range bodies {
			frames = append(frames, amqpMessage(exchange, a.destination, false, zeros(2), body)...)
		}
		c.write(frames)
		c.call(amqpCloseChannel, uint16(200), zeros(5))
		return c.err
	}
}

func amqpConsume(noAck bool, arguments []byte) func(context.Context, *actor) error {
	return func(_ context.Context, a *actor) error {
		c := amqpDial(a)
		c.call(amqpQos, zeros(4), uint16(65535), false)
		c.consume(a.destination, noAck, arguments)
		return c.listen()
	}
}

func amqpGet(_ context.Context, a *actor) error {
	c := amqpDial(a)
	c.write(bytes.Repeat(amqpMethod(amqpBasicGet, zeros(2), sized8(a.destination), false), 100))
	return c.listen()
}

func amqpExclusive(_ context.Context, a *actor) error {
	c := amqpDial(a)
	c.declareExclusive()
	c.call(amqpBind, zeros(2), sized8(a.id), sized8("amq.direct"), sized8(a.destination), false, sized32())
	c.consume(a.id, true, nil)
	return c.listen()
}

// echo publishes messages that come back to the client. A healthy client takes their bodies from its queue.
func (c amqpConn) echo(key string, mandatory bool) error {
	a := c.actor
	if a.stalls {
		a.asked()
		a.awaitOthers() // in a full pool, the broker would drop the request from which they learn their addresses
		message := amqpMessage("", key, mandatory, zeros(2), padding[:a.bodyBytes])
		c.write(bytes.Repeat(message, min(largeBytes/a.bodyBytes, 5000)))
		return c.listen()
	}
	source := *a
	source.got = func(data []byte) {
		if bytes.HasPrefix(data, []byte("m0")) { // the first frame of a body
			c.write(amqpMessage("", key, mandatory, zeros(2), pack(data, padding[len(data):a.bodyBytes])))
			for c.err == nil {
				if _, payload := c.next(); bytes.HasPrefix(payload, data[:markBytes]) {
					break
				}
			}
		}
	}
	queue := amqpDial(&source)
	queue.consume(a.destination, true, nil)
	for queue.err == nil && c.err == nil {
		queue.next()
	}
	return errors.Join(queue.err, c.err)
}

func amqpReturns(_ context.Context, a *actor) error { return amqpDial(a).echo("nowhere", true) }

// amqpReplies learns its address from a request to itself.
func amqpReplies(_ context.Context, a *actor) error {
	const pseudoQueue, hasReplyTo = "amq.rabbitmq.reply-to", uint16(1 << 9)
	c := amqpDial(a)
	c.declareExclusive()
	c.consume(pseudoQueue, true, nil)
	c.write(amqpMessage("", a.id, false, pack(hasReplyTo, sized8(pseudoQueue)), nil))
	c.call(amqpBasicGet, zeros(2), sized8(a.id), true)
	_, header := c.next()
	_, suffix, found := bytes.Cut(header, []byte(pseudoQueue))
	c.require(found, header)
	return c.echo(pseudoQueue+string(suffix), false)
}
