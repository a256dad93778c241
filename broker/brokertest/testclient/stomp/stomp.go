// Package stomp is the STOMP client of the tests and scripts.
//
// The caller writes each frame as text without the final NUL, such as "SEND\ndestination:q\n\nbody".
package stomp

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
)

// Conn is a connection for one goroutine at a time. Close may interrupt it from another.
type Conn struct {
	Socket net.Conn
	In     *bufio.Reader // reads from Socket

	messages []Frame // those that arrived before an answer
}

// Refusal is the error for an ERROR frame. Any other error means a broken connection or an unexpected frame.
type Refusal struct{ Frame }

func (r *Refusal) Error() string { return "ERROR: " + r.Body }

// New returns a connection that has sent nothing.
func New(socket net.Conn) *Conn { return &Conn{Socket: socket, In: bufio.NewReader(socket)} }

// Connect logs in with STOMP 1.2. The caller closes the socket, also after an error.
func Connect(socket net.Conn, user, password, clientID string) (*Conn, error) {
	c := New(socket)
	if _, err := io.WriteString(socket, Login(user, password, clientID)); err != nil {
		return c, err
	}
	_, err := c.Expect("CONNECTED")
	return c, err
}

// Login returns the first bytes of a connection. It omits the header of each empty argument.
func Login(user, password, clientID string) string {
	frame := "CONNECT\naccept-version:1.2\nhost:/\n"
	for _, h := range [][2]string{{"login", user}, {"passcode", password}, {"client-id", clientID}} {
		if h[1] != "" {
			frame += h[0] + ":" + h[1] + "\n"
		}
	}
	return frame + "\n\x00"
}

// Line converts a frame that has "|" between its command, each of its headers and its body, such as "ACK|id:1|".
func Line(frame string) string {
	i := strings.LastIndex(frame, "|")
	return strings.ReplaceAll(frame[:i], "|", "\n") + "\n\n" + frame[i+1:]
}

// Close closes the socket.
func (c *Conn) Close() error { return c.Socket.Close() }

// Send writes frames, and waits for nothing.
func (c *Conn) Send(frames ...string) error {
	_, err := io.WriteString(c.Socket, strings.Join(frames, "\x00")+"\x00")
	return err
}

// Next reads the next frame from the socket, whatever its command.
func (c *Conn) Next() (Frame, error) { return ReadFrame(c.In) }

// Expect reads the next frame from the socket, which must have a command.
func (c *Conn) Expect(command string) (Frame, error) {
	f, err := c.Next()
	if err != nil {
		return f, err
	}
	return f, require(f, command)
}

// Ask sends frames, and asks for the receipt "r" for the last one. It returns the first frame that is no MESSAGE, and
// keeps the messages for Receive.
func (c *Conn) Ask(frames ...string) (Frame, error) {
	frames, last := slices.Clone(frames), len(frames)-1
	frames[last] = strings.Replace(frames[last], "\n", "\nreceipt:r\n", 1)
	if err := c.Send(frames...); err != nil {
		return Frame{}, err
	}
	for {
		f, err := c.Next()
		if err != nil || f.Command != "MESSAGE" {
			return f, err
		}
		c.messages = append(c.messages, f)
	}
}

// Request is like Ask, and requires a RECEIPT.
func (c *Conn) Request(frames ...string) error {
	f, err := c.Ask(frames...)
	if err != nil {
		return err
	}
	return require(f, "RECEIPT")
}

// Receive returns the next message of any subscription.
func (c *Conn) Receive() (Frame, error) {
	if len(c.messages) == 0 {
		return c.Expect("MESSAGE")
	}
	m := c.messages[0]
	c.messages = c.messages[1:]
	return m, nil
}

// Bodies receives a number of messages, and returns their bodies.
func (c *Conn) Bodies(count int) (bodies []string, _ error) {
	for range count {
		m, err := c.Receive()
		if err != nil {
			return bodies, err
		}
		bodies = append(bodies, m.Body)
	}
	return bodies, nil
}

// Kept returns the number of messages that Receive can return without reading.
func (c *Conn) Kept() int { return len(c.messages) }

func require(f Frame, command string) error {
	switch f.Command {
	case command:
		return nil
	case "ERROR":
		return &Refusal{f}
	}
	return fmt.Errorf("got %.200q instead of %s", f, command)
}
