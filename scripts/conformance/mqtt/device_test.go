package conformance

import (
	"bufio"
	"fmt"
	"net"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
)

// device is a minimal MQTT 3.1.1 client, which leaves the processors to the brokers.
type device struct {
	net.Conn
	dialer net.Dialer
	in     *bufio.Reader
	last   packet.Packet
}

// connect retries for a minute.
func (d *device) connect(addr string, login packet.Login, bufferBytes int) (err error) {
	login.Version, login.KeepAlive = packet.V311, 600
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		d.close()
		if d.Conn, err = d.dialer.Dial("tcp", addr); err != nil {
			continue
		}
		_ = d.SetDeadline(time.Now().Add(5 * time.Minute))
		d.in = bufio.NewReaderSize(d.Conn, bufferBytes)
		if err = d.call(packet.Packet{Type: packet.Connect, Login: &login}, packet.ConnAck); err == nil {
			break
		}
	}
	return err
}

func (d *device) close() {
	if d.Conn != nil {
		_ = d.Close()
	}
}

func (d *device) call(p packet.Packet, answer packet.Type) error {
	if _, err := d.Write(p.Append(nil, packet.V311)); err != nil {
		return err
	}
	return d.expect(answer)
}

func (d *device) subscribe(filter string) error {
	return d.call(packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Text: filter, QoS: 1}}},
		packet.SubAck)
}

// expect reads a packet of at least four bytes that fits the buffer.
func (d *device) expect(t packet.Type) error {
	b, err := d.in.Peek(4)
	if err != nil {
		return err
	}
	size, _ := packet.Size(b) // Decode refuses a size of 0
	if b, err = d.in.Peek(size); err != nil {
		return err
	}
	if err := d.last.Decode(b, packet.V311); err != nil || d.last.Type != t || d.last.Reason.Failed() {
		return fmt.Errorf("got %q, want a successful %s", b, t)
	}
	_, err = d.in.Discard(size)
	return err
}

// publish sends each message with a write of its own, as client libraries do.
func (d *device) publish(topic string, messages, window int) (err error) {
	p := packet.Packet{Type: packet.Publish, QoS: 1, Topic: topic, Payload: make([]byte, 100)}
	var wire []byte
	for sent, acknowledged := 0, 0; acknowledged < messages && err == nil; {
		if sent == messages || sent-acknowledged == window {
			err, acknowledged = d.expect(packet.PubAck), acknowledged+1
			continue
		}
		p.ID, sent = uint16(sent%65535+1), sent+1
		wire = p.Append(wire[:0], packet.V311)
		_, err = d.Write(wire)
	}
	return err
}

func (d *device) consume(messages int) (err error) {
	var wire []byte
	for ; messages > 0 && err == nil; messages-- {
		if err = d.expect(packet.Publish); err == nil {
			wire = (&packet.Packet{Type: packet.PubAck, ID: d.last.ID}).Append(wire[:0], packet.V311)
			_, err = d.Write(wire)
		}
	}
	return err
}
