// Package pulsarwire is as much of a Pulsar client as the soak and the benchmarks need.
package pulsarwire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// Types of Pulsar's commands.
const (
	Connect, Connected        = 2, 3
	Subscribe, Success        = 4, 13
	Producer, ProducerSuccess = 5, 17
	Send, Receipt             = 6, 7
	Flow, Message             = 11, 9
	Ack, AckResponse          = 10, 38
	Ping, Pong                = 18, 19
	Lookup, LookupResponse    = 23, 24
)

// Fields is a Protocol Buffers message. Each value is an int or a string.
type Fields map[protowire.Number]any

// Encode returns the fields in any order.
func (f Fields) Encode() string {
	var b []byte
	for n, v := range f {
		if s, ok := v.(string); ok {
			b = protowire.AppendString(protowire.AppendTag(b, n, protowire.BytesType), s)
		} else {
			b = protowire.AppendVarint(protowire.AppendTag(b, n, protowire.VarintType), uint64(v.(int)))
		}
	}
	return string(b)
}

// Text returns a field that is a string or a message.
func (f Fields) Text(n protowire.Number) string {
	s, _ := f[n].(string)
	return s
}

// Decode returns the fields up to the first that is invalid.
func Decode(b []byte) Fields {
	for f := (Fields{}); ; {
		n, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			return f
		}
		if value := b[protowire.SizeTag(n):]; kind == protowire.BytesType {
			f[n], _ = protowire.ConsumeString(value)
		} else {
			v, _ := protowire.ConsumeVarint(value)
			f[n] = int(v)
		}
		b = b[size:]
	}
}

// Sized puts the length in front of a string.
func Sized(s string) string { return string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))) + s }

func readSized(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	b := make([]byte, size)
	_, err := io.ReadFull(r, b)
	return b, err
}

// Conn has one producer or consumer. After an error, its methods do nothing.
type Conn struct {
	Socket  net.Conn
	Timeout time.Duration // from a command to the last answer that is awaited after it
	Err     error
	content *bytes.Buffer // what follows the last command
}

// Close may be called from another goroutine.
func (c *Conn) Close() {
	if c.Socket != nil {
		_ = c.Socket.Close()
	}
}

// Send writes a command, and the content that follows it in its frame.
func (c *Conn) Send(kind int, command Fields, content string) {
	if c.Err == nil {
		_ = c.Socket.SetDeadline(time.Now().Add(c.Timeout))
		base := Fields{1: kind, protowire.Number(kind): command.Encode()}
		_, c.Err = io.WriteString(c.Socket, Sized(Sized(base.Encode())+content))
	}
}

// Await returns the next command, which must have a type. It answers pings.
func (c *Conn) Await(want int) Fields {
	for c.Err == nil {
		frame, err := readSized(c.Socket)
		c.content = bytes.NewBuffer(frame)
		b, _ := readSized(c.content)
		base := Decode(b)
		kind, _ := base[1].(int)
		switch command := Decode([]byte(base.Text(protowire.Number(kind)))); {
		case err != nil:
			c.Err = err
		case kind == want:
			return command
		case kind == Ping:
			c.Send(Pong, nil, "")
		default:
			c.Err = fmt.Errorf("command %d: %v", kind, command)
		}
	}
	return nil
}

// Payload returns that of the last message.
func (c *Conn) Payload() string {
	c.content.Next(6) // the checksum
	_, c.Err = readSized(c.content)
	return c.content.String()
}
