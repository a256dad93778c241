package e2e

import (
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/mqttclient"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func number(id packet.PropertyID, n uint32) packet.Property {
	return packet.Property{ID: id, Number: n}
}

// device is a client that sends and expects single packets.
type device struct {
	*testing.T
	conn *mqttclient.Conn
	ack  packet.Packet // CONNACK
}

func newDevice(t *testing.T, conn net.Conn, v packet.Version) *device {
	t.Cleanup(func() { _ = conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(brokertest.Patience)))
	return &device{T: t, conn: mqttclient.New(conn, v)}
}

func (d *device) hello(l packet.Login, properties ...packet.Property) *device {
	l.Version = d.conn.Version
	return d.send(mqttclient.Hello(l, properties...))
}

func (d *device) connect(l packet.Login, properties ...packet.Property) *device {
	d.Helper()
	d.ack = d.hello(l, properties...).want(packet.ConnAck, packet.Success)
	return d
}

func (d *device) send(packets ...packet.Packet) *device {
	d.Helper()
	must(d.T, d.conn.Send(packets...))
	return d
}

func (d *device) raw(wire string) *device {
	d.Helper()
	_, err := d.conn.Socket.Write([]byte(wire))
	must(d.T, err)
	return d
}

func (d *device) next() packet.Packet {
	d.Helper()
	p, err := d.conn.Next()
	must(d.T, err)
	return p
}

func (d *device) want(t packet.Type, reason packet.Reason) packet.Packet {
	d.Helper()
	p := d.next()
	if p.Type != t || p.Reason != reason {
		d.Fatalf("got %s %#x %v %.40q, want %s %#x", p.Type, p.Reason, p.Properties, p.Payload, t, reason)
	}
	return p
}

func (d *device) wantClosed() {
	d.Helper()
	if rest, err := io.ReadAll(d.conn.In); err != nil || len(rest) > 0 {
		d.Fatalf("got %q and %v, want the end of the connection", rest, err)
	}
}

func (d *device) disconnect() {
	d.Helper()
	d.send(packet.Packet{Type: packet.Disconnect}).wantClosed()
}

// subscribe asks for QoS 2.
func (d *device) subscribe(filter string, properties ...packet.Property) *device {
	d.Helper()
	return d.trySubscribe(filter, packet.GrantedQoS2, properties...)
}

func (d *device) trySubscribe(filter string, want packet.Reason, properties ...packet.Property) *device {
	d.Helper()
	d.send(packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Text: filter, QoS: 2}},
		Properties: properties})
	if ack := d.want(packet.SubAck, 0); !slices.Equal(ack.Reasons, []packet.Reason{want}) {
		d.Fatalf("subscribing to %s: got %+v, want %#x", filter, ack, want)
	}
	return d
}

func (d *device) subscribeTo(filters ...packet.Filter) []packet.Reason {
	d.Helper()
	return d.send(packet.Packet{Type: packet.Subscribe, ID: 1, Filters: filters}).want(packet.SubAck, 0).Reasons
}

// message has QoS 1.
func message(topic, payload string, properties ...packet.Property) packet.Packet {
	return packet.Packet{Type: packet.Publish, QoS: 1, ID: 1, Topic: topic, Payload: []byte(payload),
		Properties: properties}
}

func (d *device) publish(topic, payload string, properties ...packet.Property) *device {
	d.Helper()
	d.send(message(topic, payload, properties...)).want(packet.PubAck, packet.Success)
	return d
}

// receive does not acknowledge.
func (d *device) receive(topic, payload string) packet.Packet {
	d.Helper()
	p := d.want(packet.Publish, 0)
	if p.Topic != topic || string(p.Payload) != payload {
		d.Fatalf("got %q on %q, want %.40q on %q", p.Payload[:min(40, len(p.Payload))], p.Topic, payload, topic)
	}
	return p
}

func (d *device) answer(t packet.Type, p packet.Packet) *device {
	d.Helper()
	return d.send(packet.Packet{Type: t, ID: p.ID})
}

func (d *device) ping() {
	d.Helper()
	d.send(packet.Packet{Type: packet.PingReq}).want(packet.PingResp, 0)
}
