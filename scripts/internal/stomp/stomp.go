// Package stomp is as much of a STOMP 1.2 client as the soak and the matrix test need. Its frames are text without NUL.
package stomp

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// Conn is a connection for one goroutine at a time. Close may interrupt it from another.
type Conn struct {
	io.Closer
	out      io.Writer
	in       *bufio.Reader
	messages []Message
}

// Message is a MESSAGE frame.
type Message struct {
	Body string
	head string
}

// Header returns the first value of a header, as it was sent.
func (m Message) Header(name string) string {
	_, rest, _ := strings.Cut(m.head, "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// Connect logs in. The caller closes the socket, also after an error.
func Connect(socket net.Conn, user, password, clientID string) (*Conn, error) {
	c := &Conn{Closer: socket, out: socket, in: bufio.NewReader(socket)}
	return c, c.exchange("CONNECTED",
		fmt.Sprintf("CONNECT\naccept-version:1.2\nlogin:%s\npasscode:%s\nclient-id:%s\n\n", user, password, clientID))
}

// Request sends frames, and waits for the receipt of the last. An ERROR frame's body becomes the error.
func (c *Conn) Request(frames ...string) error {
	last := &frames[len(frames)-1]
	*last = strings.Replace(*last, "\n", "\nreceipt:r\n", 1)
	return c.exchange("RECEIPT", frames...)
}

// Receive returns the next message of any subscription.
func (c *Conn) Receive() (Message, error) {
	if len(c.messages) == 0 {
		if err := c.await("MESSAGE"); err != nil {
			return Message{}, err
		}
	}
	m := c.messages[0]
	c.messages = c.messages[1:]
	return m, nil
}

func (c *Conn) exchange(answer string, frames ...string) error {
	if _, err := io.WriteString(c.out, strings.Join(frames, "\x00")+"\x00"); err != nil {
		return err
	}
	return c.await(answer)
}

// await reads up to a frame with a command, and keeps all messages.
func (c *Conn) await(want string) error {
	for command := ""; command != want; {
		text, err := c.in.ReadString(0)
		if err != nil {
			return err
		}
		head, body, _ := strings.Cut(strings.Trim(text, "\n\x00"), "\n\n")
		command, _, _ = strings.Cut(head, "\n")
		switch command {
		case "MESSAGE":
			c.messages = append(c.messages, Message{Body: body, head: head})
		case "ERROR":
			return errors.New(body)
		}
	}
	return nil
}
