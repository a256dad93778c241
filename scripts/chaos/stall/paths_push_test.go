package stall

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
)

// pushPaths are those of the protocols in which the broker sends messages to a subscriber.
var pushPaths = slices.Concat(amqpPaths, amqp10Paths, stompPaths, openwirePaths, mqttPaths, pulsarPaths)

// pushConn is a connection of such a protocol. After an error, its methods do nothing, and reads return zeros.
type pushConn struct {
	actor *actor
	out   io.Writer
	in    *bufio.Reader
	err   error
}

// pushDial opens a WebSocket, unless subprotocol is empty.
func pushDial(a *actor, addr, subprotocol string) *pushConn {
	conn, err := a.dial(addr)
	if err == nil && subprotocol != "" {
		_, _, err = ws.Dialer{Protocols: []string{subprotocol}}.Upgrade(conn, &url.URL{Scheme: "ws", Host: addr, Path: "/"})
		conn = &webSocket{Conn: conn}
	}
	return &pushConn{a, conn, bufio.NewReader(conn), err}
}

type webSocket struct {
	net.Conn
	unread []byte
}

func (w *webSocket) Write(b []byte) (int, error) { return len(b), wsutil.WriteClientBinary(w.Conn, b) }

func (w *webSocket) Read(b []byte) (n int, err error) {
	if len(w.unread) == 0 {
		w.unread, _, err = wsutil.ReadServerData(w.Conn)
	}
	n = copy(b, w.unread)
	w.unread = w.unread[n:]
	return n, err
}

// pack joins strings, bytes and big-endian numbers of a fixed size.
func pack(parts ...any) (b []byte) {
	for _, part := range parts {
		switch v := part.(type) {
		case string:
			b = append(b, v...)
		case []byte:
			b = append(b, v...)
		default:
			var err error
			b, err = binary.Append(b, binary.BigEndian, v)
			if err != nil {
				panic(err)
			}
		}
	}
	return b
}

func sized8(s string) []byte  { return pack(byte(len(s)), s) }
func sized16(s string) []byte { return pack(uint16(len(s)), s) }
func zeros(n int) []byte      { return make([]byte, n) }

func sized32(parts ...any) []byte {
	b := pack(parts...)
	return pack(uint32(len(b)), b)
}

func (c *pushConn) write(parts ...any) {
	if c.err == nil {
		_, c.err = c.out.Write(pack(parts...))
	}
}

func (c *pushConn) read(n int) []byte {
	b := make([]byte, n)
	if c.err == nil {
		_, c.err = io.ReadFull(c.in, b)
	}
	c.actor.got(b)
	return b
}

func (c *pushConn) readSize() int { return int(binary.BigEndian.Uint32(c.read(4))) }

// require fails the connection unless a frame is as expected.
func (c *pushConn) require(expected bool, frame []byte) {
	if c.err == nil && !expected {
		c.err = fmt.Errorf("unexpected frame %.300q", frame)
	}
}

// listen is the rest of path.receive for a client that need not answer.
func (c *pushConn) listen() error {
	if c.err != nil {
		return c.err
	}
	c.actor.asked()
	rest := &httpBody{got: c.actor.got}
	_, err := io.Copy(rest, c.in)
	return fmt.Errorf("the connection has ended with %q: %v", rest.tail(200), err)
}
