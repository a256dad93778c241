// Package pulsar is the Pulsar client of the tests and scripts. A command is a pointer to a type of the broker's
// package wire. The suites in scripts/conformance check that package against Pulsar's own clients.
package pulsar

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// Conn is a connection for one goroutine at a time. Close may interrupt it from another.
//
// Conn keeps its first error, and does nothing after it. A caller can therefore check Err after several steps.
type Conn struct {
	Socket net.Conn
	In     *bufio.Reader // reads from Socket
	// Timeout limits the time from a write to the last answer that is awaited after it. With 0, the caller sets the
	// socket's deadlines.
	Timeout time.Duration
	Err     error
	// Content is what follows the last command in its frame: the metadata and payload of a message.
	Content []byte
}

// New returns a connection that has sent nothing. The first command must be a Connect.
func New(socket net.Conn, timeout time.Duration) *Conn {
	return &Conn{Socket: socket, In: bufio.NewReader(socket), Timeout: timeout}
}

// Close closes the socket, if there is one.
func (c *Conn) Close() {
	if c.Socket != nil {
		_ = c.Socket.Close()
	}
}

// Frame encodes a command.
func Frame(command any) []byte { return wire.Append(nil, command) }

// Entry encodes a Send with its metadata and payload. The default of the publish time is now.
func Entry(send Send, m Metadata, payload string) []byte {
	m.PublishTime = cmp.Or(m.PublishTime, time.Now().UnixMilli())
	return wire.AppendWith(nil, &send, func(b []byte) []byte { return append(m.Append(b), payload...) })
}

// Write writes encoded frames.
func (c *Conn) Write(frames ...[]byte) {
	if c.Err != nil {
		return
	}
	if c.Timeout > 0 {
		_ = c.Socket.SetDeadline(time.Now().Add(c.Timeout)) // the write reports a closed socket
	}
	_, c.Err = c.Socket.Write(slices.Concat(frames...))
}

// Send writes a command.
func (c *Conn) Send(command any) { c.Write(Frame(command)) }

// Publish writes an entry of the producer with the ID 0, outside any transaction.
func (c *Conn) Publish(m Metadata, payload string) {
	c.Write(Entry(Send{Sequence: m.Sequence}, m, payload))
}

// Next returns the next command, or nil after an error. It answers pings, which do not extend the timeout.
func (c *Conn) Next() any {
	for c.Err == nil {
		var command any
		command, c.Content, c.Err = c.read()
		if c.Err != nil {
			break
		}
		if _, pinged := command.(*wire.Ping); !pinged {
			return command
		}
		_, c.Err = c.Socket.Write(Frame(&wire.Pong{}))
	}
	return nil
}

func (c *Conn) read() (command any, content []byte, _ error) {
	var size uint32
	if err := binary.Read(c.In, binary.BigEndian, &size); err != nil {
		return nil, nil, err
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(c.In, frame); err != nil {
		return nil, nil, err
	}
	return wire.Decode(frame)
}

// Await returns the next command, which must have the type T. After an error it returns a zero T.
func Await[T any](c *Conn) *T {
	command := c.Next()
	got, ok := command.(*T)
	if ok {
		return got
	}
	if c.Err == nil {
		c.Err = fmt.Errorf("got %T %+[1]v instead of %T", command, got)
	}
	return new(T)
}

// Ask sends a command, and awaits an answer of the type T.
func Ask[T any](c *Conn, command any) *T {
	c.Send(command)
	return Await[T](c)
}

// Payload verifies the checksum of the last message, and returns its payload.
func (c *Conn) Payload() string {
	var payload []byte
	if c.Err == nil {
		payload, c.Err = new(Metadata).Decode(c.Content)
	}
	return string(payload)
}
