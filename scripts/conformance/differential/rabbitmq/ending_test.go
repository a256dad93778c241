package rabbitmq

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// staysOpen is how long a socket must be silent to count as open.
const staysOpen = 1500 * time.Millisecond

func methodFrame(channel, class, method byte, arguments string) string {
	frame := binary.BigEndian.AppendUint32([]byte{1, 0, channel}, uint32(4+len(arguments)))
	return string(append(frame, 0, class, 0, method)) + arguments + "\xce"
}

func shortString(s string) string { return string([]byte{byte(len(s))}) + s }

// frames is the verb "frames NAME...". It shows how a connection ends, which client libraries hide. It logs in on a new
// socket, and sends the named frames. It reports the answer to each, and whether the server then closes the socket.
func (s *session) frames(call harness.Call) (lines []string) {
	socket, err := s.dial(s.server.Addr(amqpListener, 0))
	if err != nil {
		return []string{describeError(err)}
	}
	defer socket.Close()
	startOK := "\x00\x00\x00\x00" + shortString("PLAIN") + "\x00\x00\x00\x0c\x00guest\x00guest" + shortString("en_US")
	tuneOK := methodFrame(0, 10, 31, "\x00\x10\x00\x02\x00\x00\x00\x00")
	frames := map[string]string{
		"header":        "AMQP\x00\x00\x09\x01",
		"start-ok":      methodFrame(0, 10, 11, startOK),
		"open":          tuneOK + methodFrame(0, 10, 40, shortString(s.vhost)+"\x00\x00"),
		"open-missing":  tuneOK + methodFrame(0, 10, 40, shortString(s.vhost+"-missing")+"\x00\x00"),
		"close":         methodFrame(0, 10, 50, "\x00\xc8\x00\x00\x00\x00\x00"),
		"close-ok":      methodFrame(0, 10, 51, ""),
		"update-secret": methodFrame(0, 10, 70, "\x00\x00\x00\x05guest\x00"),
		"channel":       methodFrame(1, 20, 10, "\x00"),
		"pause":         methodFrame(1, 20, 20, "\x00"),
	}
	for _, name := range append([]string{"header", "start-ok"}, call.Args()...) {
		if _, err := io.WriteString(socket, frames[name]); err != nil {
			return append(lines, describeError(err))
		}
		if name != "close-ok" {
			lines = append(lines, name+": "+readMethod(socket, call.Patience()))
		}
	}
	return append(lines[2:], readMethod(socket, staysOpen))
}

// readMethod describes the next frame, or the state of a socket on which none arrives.
func readMethod(socket net.Conn, wait time.Duration) string {
	_ = socket.SetReadDeadline(time.Now().Add(wait))
	var header [7]byte
	switch _, err := io.ReadFull(socket, header[:]); {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "the socket stays open"
	case err != nil: // RabbitMQ resets the socket, and the client has nothing more to read
		return "the server closes the socket"
	}
	payload, err := io.ReadAll(io.LimitReader(socket, int64(binary.BigEndian.Uint32(header[3:]))+1))
	if err != nil || len(payload) < 5 {
		return "an incomplete method"
	}
	method := fmt.Sprintf("%d.%d", payload[1], payload[3])
	if method == "10.50" && len(payload) > 6 {
		return fmt.Sprint("error ", binary.BigEndian.Uint16(payload[4:]))
	}
	return "method " + method
}
