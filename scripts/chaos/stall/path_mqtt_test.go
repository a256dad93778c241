package stall

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
)

var mqttPaths = []path{
	mqttClient{}.path(path{name: "qos0", live: true}),
	mqttClient{qos: 1}.path(path{name: "qos1", live: true, stallSenders: true}),
	mqttClient{qos: 2, persistent: true}.path(path{name: "qos2-persistent", live: true, tinyCount: 2000, waits: true}),
	mqttClient{subprotocol: "mqtt"}.path(path{name: "websocket", live: true, stallSenders: true}),
	mqttClient{qos: 1, shared: true}.path(path{name: "shared", live: true, competing: true, waits: true}),
	mqttClient{retain: true}.path(path{name: "retained", tinyCount: 5000}),
	mqttClient{qos: 1, persistent: true, resumes: true}.path(path{name: "resumed", live: true, tinyCount: 2000}),
	{listener: "mqtt", name: "topic", receive: mqttClient{named: true}.receive, live: true},
}

// The first bytes of packets.
const (
	mqttConnect, mqttConnAck, mqttPublish, mqttPubAck, mqttPubRec byte = 0x10, 0x20, 0x30, 0x40, 0x50
	mqttPubRel, mqttPubComp, mqttSubscribe, mqttSubAck            byte = 0x62, 0x70, 0x82, 0x90
)

// mqttClient speaks version 3.1.1.
type mqttClient struct {
	subprotocol                       string
	qos                               byte
	persistent, shared, retain, named bool
	resumes                           bool // it connects again when its first message has begun to arrive
}

func (m mqttClient) path(p path) path {
	p.listener, p.send, p.receive = "mqtt", m.send, m.receive
	return p
}

type mqttConn struct{ *pushConn }

func mqttPacket(first byte, fields ...any) []byte {
	b := pack(fields...)
	return pack(first, binary.AppendUvarint(nil, uint64(len(b))), b)
}

// expect returns the content of the next packet.
func (c mqttConn) expect(first byte) []byte {
	got, size := c.read(1), uint64(0)
	if c.err == nil {
		size, c.err = binary.ReadUvarint(c.in)
	}
	c.require(got[0] == first, got)
	return c.read(int(max(size, 2)))
}

func (m mqttClient) dial(a *actor, persistent bool) mqttConn {
	c, flags := mqttConn{pushDial(a, a.addr("mqtt"), m.subprotocol)}, byte(2)
	if persistent {
		flags = 0
	}
	c.write(mqttPacket(mqttConnect, sized16("MQTT"), byte(4), flags, zeros(2), sized16(a.id)))
	ack := c.expect(mqttConnAck)
	c.require(ack[1] == 0, ack)
	return c
}

func (m mqttClient) send(_ context.Context, a *actor, bodies [][]byte) error {
	c, first, answer := m.dial(a, false), mqttPublish|max(m.qos, 1)<<1, mqttPubAck
	var packets, releases []byte
	for i, body := range bodies {
		topic := a.destination + "/t"
		if m.retain {
			first, topic = first|1, uniqueName(topic)
		}
		packets = append(packets, mqttPacket(first, sized16(topic), uint16(i+1), body)...)
		releases = append(releases, mqttPacket(mqttPubRel, uint16(i+1))...)
	}
	c.write(packets)
	if m.qos == 2 {
		for range bodies {
			c.expect(mqttPubRec)
		}
		c.write(releases)
		answer = mqttPubComp
	}
	for range bodies {
		c.expect(answer)
	}
	return c.err
}

func (m mqttClient) subscribe(a *actor) mqttConn {
	c, filter := m.dial(a, m.persistent), a.destination+"/#"
	if m.shared {
		filter = "$share/group/" + filter
	} else if m.named {
		filter = "$topic/" + a.destination
	}
	c.write(mqttPacket(mqttSubscribe, uint16(1), sized16(filter), m.qos))
	ack := c.expect(mqttSubAck)
	c.require(ack[len(ack)-1] == m.qos, ack)
	return c
}

func (m mqttClient) receive(ctx context.Context, a *actor) error {
	if !m.resumes {
		return m.subscribe(a).listen()
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", a.addr("mqtt")) // it can still read after actor.asked
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	earlier := *a
	earlier.dial = func(string) (net.Conn, error) { return conn, nil }
	c := m.subscribe(&earlier)
	if c.err == nil {
		a.asked()
	}
	c.read(1)
	if err := errors.Join(c.err, conn.Close()); err != nil {
		return err
	}
	return m.dial(a, true).listen()
}
