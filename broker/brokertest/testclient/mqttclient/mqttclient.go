// Package mqttclient is the MQTT client of the tests. It sends and reads single packets, and acknowledges nothing by
// itself. The suites in scripts/conformance check its codec, which is the broker's, against other clients.
package mqttclient

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
)

// These types are for the callers that cannot import package packet.
type (
	Login  = packet.Login
	Packet = packet.Packet
)

// Conn is a connection for one goroutine at a time. Close may interrupt it from another.
type Conn struct {
	Socket  net.Conn
	In      *bufio.Reader // reads from Socket
	Version packet.Version
}

// New returns a connection that has sent nothing.
func New(socket net.Conn, v packet.Version) *Conn {
	return &Conn{Socket: socket, In: bufio.NewReader(socket), Version: v}
}

// Connect logs in, by default with MQTT 3.1.1. The caller closes the socket, also after an error.
func Connect(socket net.Conn, l Login) (*Conn, error) {
	c := New(socket, cmp.Or(l.Version, packet.V311))
	l.Version = c.Version
	_, err := c.Request(Hello(l), packet.ConnAck)
	return c, err
}

// Hello returns a CONNECT. It has a user and a password if they are not empty.
func Hello(l Login, properties ...packet.Property) Packet {
	l.HasUser, l.HasPassword = l.User != "", l.Password != ""
	return Packet{Type: packet.Connect, Login: &l, Properties: properties}
}

// Close closes the socket, without a DISCONNECT.
func (c *Conn) Close() error { return c.Socket.Close() }

// Send writes packets in one piece, and waits for nothing.
func (c *Conn) Send(packets ...Packet) error {
	var b []byte
	for _, p := range packets {
		b = p.Append(b, c.Version)
	}
	_, err := c.Socket.Write(b)
	return err
}

// Next reads the next packet, whatever its type and reason code.
func (c *Conn) Next() (p Packet, _ error) {
	size := 0
	for n := 2; size == 0; n++ {
		head, err := c.In.Peek(n)
		if err != nil {
			return p, err
		}
		size, err = packet.Size(head)
		if err != nil {
			return p, err
		}
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(c.In, b); err != nil {
		return p, err
	}
	err := p.Decode(b, c.Version)
	return p, err
}

// Request sends a packet, and returns the next one. That must have a type, and its reason code must mean success.
func (c *Conn) Request(p Packet, answer packet.Type) (Packet, error) {
	if err := c.Send(p); err != nil {
		return Packet{}, err
	}
	got, err := c.Next()
	if err == nil && (got.Type != answer || got.Reason.Failed()) {
		err = fmt.Errorf("got %s %#x: %s", got.Type, got.Reason, got.Properties.Text(packet.ReasonString))
	}
	return got, err
}

// Publish sends a message with QoS 1, and waits for its acknowledgement.
func (c *Conn) Publish(topic, payload string, retain bool) error {
	p := Packet{Type: packet.Publish, QoS: 1, ID: 1, Topic: topic, Payload: []byte(payload), Retain: retain}
	_, err := c.Request(p, packet.PubAck)
	return err
}

// Subscribe subscribes to a filter, for which the broker must grant the QoS.
func (c *Conn) Subscribe(filter string, qos byte) error {
	p := Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Text: filter, QoS: qos}}}
	ack, err := c.Request(p, packet.SubAck)
	if err == nil && (ack.ID != p.ID || !slices.Equal(ack.Reasons, []packet.Reason{packet.Reason(qos)})) {
		err = fmt.Errorf("got SUBACK %d with the reason codes %#x for QoS %d", ack.ID, ack.Reasons, qos)
	}
	return err
}
