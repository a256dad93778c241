package wsconn

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/gobwas/ws"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

type script struct {
	net.Conn
	in          io.Reader
	out         bytes.Buffer
	slow, stall bool // with slow, every other read times out
}

func (s *script) Read(b []byte) (int, error) {
	if !s.slow {
		return s.in.Read(b)
	}
	if s.stall = !s.stall; s.stall {
		return 0, os.ErrDeadlineExceeded
	}
	return iotest.OneByteReader(s.in).Read(b)
}
func (s *script) Write(b []byte) (int, error)      { return s.out.Write(b) }
func (s *script) SetWriteDeadline(time.Time) error { return nil }

func request(host, origin string) string {
	return "GET /mqtt HTTP/1.1\r\nHost: " + host + "\r\nOrigin: " + origin + "\r\nUpgrade: websocket\r\n" +
		"Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n" +
		"Sec-WebSocket-Protocol: other, mqtt\r\n\r\n"
}

func open(first string, authenticated bool) (*Conn, *script, error) {
	a := Acceptor{Text: true, server: &server.Server{}, subprotocols: []string{"mqtt"},
		origins: []string{"https://app.test"}, ownHost: []string{"broker.test"}}
	s := &script{in: strings.NewReader(first)}
	c, err := a.accept(s, func() bool { return authenticated })
	return c, s, err
}

func frame(op ws.OpCode, fin bool, payload string) []byte {
	return ws.MustCompileFrame(ws.MaskFrameWith(ws.NewFrame(op, fin, []byte(payload)), [4]byte{1, 2, 3, 4}))
}

// exchange returns the stream that the frames carry, and the server's answers.
func exchange(t *testing.T, frames []byte, slow bool) (stream, answers string) {
	c, s, err := open(request("localhost", ""), true)
	if err != nil {
		t.Fatal(err)
	}
	*s = script{in: bytes.NewReader(frames), slow: slow}
	var got bytes.Buffer
	for err = os.ErrDeadlineExceeded; errors.Is(err, os.ErrDeadlineExceeded); {
		_, err = got.ReadFrom(c)
	}
	return got.String(), s.out.String()
}

func TestPlainClients(t *testing.T) {
	c, s, _ := open("CONNECT\n", true)
	if _, err := io.Copy(c, c); err != nil || c.WebSocket() || s.out.String() != "CONNECT\n" {
		t.Errorf("the echo is %q, %v", s.out.String(), err)
	}
}

func TestOrigins(t *testing.T) {
	for _, c := range []struct {
		host, origin           string
		authenticated, allowed bool
	}{
		{"any.test", "", true, true},
		{"any.test", "https://App.test", true, true},
		{"127.0.0.1:1883", "http://localhost:3000", true, true},
		{"broker.test:1883", "https://broker.test", true, true},
		{"broker.test", "https://foreign.test", false, true},
		{"broker.test", "https://foreign.test", true, false},
		{"rebound.test:1883", "http://rebound.test:1883", true, false},
		{"localhost", "null", true, false},
		{"localhost", strings.Repeat("a", MaxHandshakeBytes), false, false},
	} {
		_, s, err := open(request(c.host, c.origin), c.authenticated)
		if (err == nil) != c.allowed || strings.Contains(s.out.String(), "Protocol: mqtt\r\n") != c.allowed {
			t.Errorf("%.40s at %s: %v, %q", c.origin, c.host, err, s.out.String())
		}
	}
}

func TestFrames(t *testing.T) {
	long := strings.Repeat("0123456", 10_000)
	frames := slices.Concat(frame(ws.OpText, false, "abc"), frame(ws.OpPing, true, "hi"),
		frame(ws.OpContinuation, true, ""), frame(ws.OpBinary, true, long), frame(ws.OpClose, true, ""))
	for _, slow := range []bool{false, true} {
		if stream, answers := exchange(t, frames, slow); stream != "abc"+long || answers != "\x8a\x02hi\x88\x02\x03\xe8" {
			t.Errorf("slow %v: read %d bytes, answered %q", slow, len(stream), answers)
		}
	}
	if stream, answers := exchange(t, []byte("\x82\x01a"), false); stream != "" || !strings.Contains(answers, "\x03\xea") {
		t.Errorf("an unmasked frame: read %q, answered %q", stream, answers)
	}
	c, s, _ := open(request("localhost", ""), true)
	s.out.Reset()
	_, _ = c.Write([]byte("a"))
	if _, err := c.Write([]byte("\xff")); err != nil || s.out.String() != "\x81\x01a\x82\x01\xff" {
		t.Errorf("wrote %q, %v", s.out.String(), err)
	}
}

func FuzzFrames(f *testing.F) {
	f.Add(slices.Concat(frame(ws.OpText, false, "a"), frame(ws.OpPing, true, "b"), frame(ws.OpContinuation, true, "c")))
	f.Fuzz(func(t *testing.T, frames []byte) {
		stream, answers := exchange(t, frames, false)
		if s, a := exchange(t, frames, true); s != stream || a != answers {
			t.Errorf("timeouts change %q, %q to %q, %q", stream, answers, s, a)
		}
	})
}
