// Package openwire is the OpenWire client of the tests and scripts.
//
// A command is an encoded frame. This package builds the usual ones, for a connection that has at most one consumer,
// and that sends and acknowledges in one transaction at a time. The broker's tests encode any other with its codec.
// The package itself shares no code with that codec, because the differential tests also use it with ActiveMQ.
package openwire

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
)

// handshake offers version 12 and no options.
const handshake = "\x01ActiveMQ\x00\x00\x00\x0c\x00"

// Conn is a connection for one goroutine at a time. Close may interrupt it from another.
type Conn struct {
	Socket net.Conn

	id       []byte
	messages []Message // those that arrived before a response
}

// Refusal is the error for a command that reports a failure. Any other error means a broken connection.
type Refusal struct {
	Command string // its name, such as "ExceptionResponse"
	Frame   []byte // has the class and message of an exception as plain text
}

// ConsumerControl is the Refusal.Command with which the broker closes a consumer.
const ConsumerControl = "ConsumerControl"

var refusals = map[byte]string{
	connectionError: "ConnectionError", consumerControl: ConsumerControl, exceptionResponse: "ExceptionResponse",
}

func (r *Refusal) Error() string { return fmt.Sprintf("refused with %s: %q", r.Command, r.Frame) }

// Connect logs in. The client ID may be empty. If it begins with "ID:", it also names the connection, so that the
// broker takes it for one that activemq-client has generated. The caller closes the socket, also after an error.
func Connect(socket net.Conn, user, password, clientID string) (*Conn, error) {
	name := rand.Text()
	if strings.HasPrefix(clientID, "ID:") {
		name = clientID
	}
	c := &Conn{Socket: socket, id: object(connectionID, text(name))}
	if err := c.Write(login(c.id, user, password, clientID)); err != nil {
		return c, err
	}
	return c, c.await(response)
}

// Login returns the first bytes of a connection, for a caller that reads no response.
func Login(user, password, clientID string) []byte { return login(zeros(1), user, password, clientID) }

// login returns the handshake, and the command that logs in.
func login(connection []byte, user, password, clientID string) []byte {
	return append(sized([]byte(handshake)),
		command(connectionInfo, connection, text(clientID), text(password), text(user), zeros(7))...)
}

// Close closes the socket.
func (c *Conn) Close() error { return c.Socket.Close() }

// Disconnect returns when the broker has released the connection's consumer and client ID.
func (c *Conn) Disconnect() error { return c.Call(command(removeInfo, c.id, zeros(8))) }

// Write sends commands as they are, and waits for nothing.
func (c *Conn) Write(commands ...[]byte) error {
	_, err := c.Socket.Write(slices.Concat(commands...))
	return err
}

// Call marks each command as one that requires a response, sends them, and waits for the responses.
func (c *Conn) Call(commands ...[]byte) error {
	const responseRequiredAt = 9 // after the size, the type and the command's ID
	for _, b := range commands {
		b[responseRequiredAt] = 1
	}
	if err := c.Write(commands...); err != nil {
		return err
	}
	for range commands {
		if err := c.await(response); err != nil {
			return err
		}
	}
	return nil
}

// Receive returns the next message of any consumer. The end of a browser or of a pull is an empty message.
func (c *Conn) Receive() (Message, error) {
	if len(c.messages) == 0 {
		if err := c.await(messageDispatch); err != nil {
			return Message{}, err
		}
	}
	m := c.messages[0]
	c.messages = c.messages[1:]
	return m, nil
}

// await reads up to a command of a type, and keeps all messages.
func (c *Conn) await(want byte) error {
	for {
		frame, err := ReadFrame(c.Socket)
		if err != nil {
			return err
		}
		kind, fields := frame[0], frame[1:]
		if name, refused := refusals[kind]; refused {
			return &Refusal{name, fields}
		}
		if kind == messageDispatch {
			c.messages = append(c.messages, decodeDispatch(bytes.NewBuffer(fields)))
		}
		if kind == want {
			return nil
		}
	}
}

// ReadFrame returns the next frame without its size. Its first byte is the type of its command.
func ReadFrame(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size == 0 {
		return nil, errors.New("a frame is empty")
	}
	var frame bytes.Buffer
	_, err := io.CopyN(&frame, r, int64(size))
	return frame.Bytes(), err
}
