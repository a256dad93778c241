package stall

import (
	"bytes"
	"context"
	"slices"
)

var amqp10Paths = []path{
	{listener: "amqp", name: "1.0-queue", create: amqpCreateQueue, send: amqp10Send, receive: amqp10Link{}.receive,
		competing: true, stallSenders: true},
	{listener: "amqp", name: "1.0-closed-window", create: amqpCreateQueue, receive: amqp10Link{narrow: true}.receive,
		competing: true, waits: true},
	{listener: "amqp", name: "1.0-browse", create: amqpCreateQueue,
		receive: amqp10Link{mode: amqp10Symbol("copy")}.receive},
	{listener: "amqp", name: "1.0-stream", receive: amqp10Link{filters: pack("\xd1",
		sized32(uint32(2), amqp10Symbol("rabbitmq:stream-offset-spec"), amqp10Text("first")))}.receive},
	{listener: "amqp", name: "1.0-topic", send: amqpSend("amq.topic"), receive: amqp10Link{prefix: "topic://"}.receive,
		live: true, tinyCount: 1000},
}

const (
	amqp10Open, amqp10Begin, amqp10Attach, amqp10Flow, amqp10Transfer byte = 0x10, 0x11, 0x12, 0x13, 0x14
	amqp10Detach, amqp10Close, amqp10Source, amqp10Target             byte = 0x16, 0x18, 0x28, 0x29

	amqp10Plenty = 1 << 30
)

func amqp10Text(s string) []byte   { return pack("\xa1", sized8(s)) }
func amqp10Symbol(s string) []byte { return pack("\xa3", sized8(s)) }

// amqp10List returns a described list of numbers, booleans, nulls and encoded values.
func amqp10List(descriptor byte, fields ...any) []byte {
	var b []byte
	for _, field := range fields {
		switch v := field.(type) {
		case nil:
			b = pack(b, "\x40")
		case bool:
			b = pack(b, "\x56", v)
		case int:
			b = pack(b, "\x70", uint32(v))
		default:
			b = pack(b, v)
		}
	}
	return pack("\x00\x53", descriptor, "\xd0", sized32(uint32(len(fields)), b))
}

type amqp10Conn struct{ *pushConn }

func (c amqp10Conn) send(payload []byte, performative byte, fields ...any) {
	b := amqp10List(performative, fields...)
	c.write(uint32(8+len(b)+len(payload)), "\x02\x00\x00\x00", b, payload)
}

func (c amqp10Conn) await(performative byte) {
	for c.err == nil {
		frame := c.read(max(c.readSize()-4, 0))
		c.require(!bytes.Contains(frame, []byte("\x00\x53\x1d")), frame) // an error
		if len(frame) > 6 && frame[6] == performative {
			return
		}
	}
}

func amqp10Dial(a *actor, window int) amqp10Conn {
	c := amqp10Conn{pushDial(a, a.addr("amqp"), "")}
	c.write("AMQP\x00\x01\x00\x00")
	c.read(8)
	c.send(nil, amqp10Open, amqp10Text(a.id))
	c.send(nil, amqp10Begin, nil, 0, window, amqp10Plenty)
	return c
}

func amqp10Send(_ context.Context, a *actor, bodies [][]byte) error {
	const perLink = 100 // within the first credit
	c, delivery := amqp10Dial(a, amqp10Plenty), 0
	for some := range slices.Chunk(bodies, perLink) {
		c.send(nil, amqp10Attach, amqp10Text("out"), 0, false, nil, nil, amqp10List(amqp10Source),
			amqp10List(amqp10Target, amqp10Text(a.destination)), nil, nil, 0)
		c.await(amqp10Flow)
		for _, body := range some {
			for rest := pack("\x00\x53\x75\xb0", sized32(body)); len(rest) > 0; {
				n := min(len(rest), 120<<10)
				c.send(rest[:n], amqp10Transfer, 0, delivery, pack("\xa0\x04", uint32(delivery)), 0, false, n < len(rest))
				rest = rest[n:]
			}
			delivery++
		}
		c.send(nil, amqp10Detach, 0, true)
		c.await(amqp10Detach)
	}
	c.send(nil, amqp10Close) // the answer waits until the messages are stored
	c.await(amqp10Close)
	return c.err
}

type amqp10Link struct {
	prefix        string
	mode, filters any
	narrow        bool // a stalled client's session takes only one frame
}

func (l amqp10Link) receive(_ context.Context, a *actor) error {
	window := amqp10Plenty
	if l.narrow && a.stalls {
		window = 1
	}
	c := amqp10Dial(a, window)
	source := amqp10List(amqp10Source, amqp10Text(l.prefix+a.destination), nil, nil, nil, nil, nil, l.mode, l.filters)
	c.send(nil, amqp10Attach, amqp10Text("in"), 0, true, nil, nil, source, amqp10List(amqp10Target))
	c.await(amqp10Attach)
	c.send(nil, amqp10Flow, 0, window, 0, amqp10Plenty, 0, 0, amqp10Plenty)
	return c.listen()
}
