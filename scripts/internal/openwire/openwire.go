// Package openwire is as much of an OpenWire 12 client as the soak and the matrix test need. A connection has at most
// one consumer, and sends and acknowledges in one transaction at a time. It shares no code with the broker's codec.
package openwire

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
)

// Conn is a connection for one goroutine at a time. Close may interrupt it from another.
type Conn struct {
	io.Closer
	socket   net.Conn
	id       []byte
	messages []Message
}

// Connect logs in. The client ID may be empty. The caller closes the socket, also after an error.
func Connect(socket net.Conn, user, password, clientID string) (*Conn, error) {
	c := &Conn{Closer: socket, socket: socket, id: object(connectionID, text(rand.Text()))}
	return c, c.Call(login(c.id, user, password, clientID))
}

// Login returns the first bytes of a connection, for a caller that reads no response.
func Login(user, password string) []byte { return login(zeros(1), user, password, "") }

// login returns the handshake, and the command that logs in.
func login(connection []byte, user, password, clientID string) []byte {
	return append(sized([]byte("\x01ActiveMQ\x00\x00\x00\x0c\x00")),
		command(connectionInfo, connection, text(clientID), text(password), text(user), zeros(7))...)
}

// Disconnect returns when the broker has released the connection's consumer and client ID.
func (c *Conn) Disconnect() error { return c.Call(command(removeInfo, c.id, zeros(8))) }

// Call sends commands and waits for their responses.
func (c *Conn) Call(commands ...[]byte) error {
	if _, err := c.socket.Write(slices.Concat(commands...)); err != nil {
		return err
	}
	for range commands {
		if err := c.await(response); err != nil {
			return err
		}
	}
	return nil
}

// Receive returns the consumer's next message.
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
		var head [5]byte
		if _, err := io.ReadFull(c.socket, head[:]); err != nil {
			return err
		}
		var rest bytes.Buffer
		if _, err := io.CopyN(&rest, c.socket, int64(binary.BigEndian.Uint32(head[:]))-1); err != nil {
			return err
		}
		switch head[4] {
		case connectionError, consumerControl, exceptionResponse:
			return fmt.Errorf("refused: %q", &rest)
		case messageDispatch:
			c.messages = append(c.messages, decodeDispatch(&rest))
		}
		if head[4] == want {
			return nil
		}
	}
}
