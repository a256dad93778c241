package e2e

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

// peer is a client that fails its test after an error. Its methods take frames in the notation of stomp.Line.
type peer struct {
	*testing.T
	conn *stomp.Conn
}

// reply has a frame's headers, and the keys "command" and "body".
type reply map[string]string

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func dial(t *testing.T, addr string, config *tls.Config) *peer {
	conn, err := net.Dial("tcp", addr)
	if must(t, err); config != nil {
		conn = tls.Client(conn, config)
	}
	t.Cleanup(func() { _ = conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(brokertest.Patience)))
	return &peer{T: t, conn: stomp.New(conn)}
}

func (p *peer) connect(headers ...string) *peer {
	p.Helper()
	p.write(strings.Join(append([]string{"CONNECT"}, headers...), "|") + "|accept-version:1.1,1.2|")
	p.check(p.read(), "command:CONNECTED")
	return p
}

func (p *peer) write(frame string) {
	p.Helper()
	must(p.T, p.conn.Send(stomp.Line(frame)))
}

func (p *peer) reply(f stomp.Frame, err error) reply {
	p.Helper()
	must(p.T, err)
	r := reply{"command": f.Command, "body": f.Body}
	for _, h := range f.Headers {
		r[h[0]] = h[1]
	}
	return r
}

func (p *peer) read() reply {
	p.Helper()
	return p.reply(p.conn.Next())
}

func (p *peer) check(r reply, fields ...string) reply {
	p.Helper()
	for _, field := range fields {
		if name, value, _ := strings.Cut(field, ":"); r[name] != value {
			p.Fatalf("got %.200q, want %.200s", r, field)
		}
	}
	return r
}

func (p *peer) ask(frame string) reply {
	p.Helper()
	return p.reply(p.conn.Ask(stomp.Line(frame)))
}

// do waits for the receipt of each frame.
func (p *peer) do(frames ...string) *peer {
	p.Helper()
	for _, frame := range frames {
		p.check(p.ask(frame), "command:RECEIPT", "receipt-id:r")
	}
	return p
}

// refused requires an ERROR, and ends the connection.
func (p *peer) refused(frame, reason string) {
	p.Helper()
	if r := p.check(p.ask(frame), "command:ERROR", "receipt-id:r"); !strings.Contains(r["body"], reason) {
		p.Fatalf("got %q, want %q", r["body"], reason)
	}
	_ = p.conn.Send("DISCONNECT\n\n") // the broker may have closed it already
	_, _ = io.Copy(io.Discard, p.conn.In)
}

func (p *peer) send(to string, messages ...string) *peer {
	p.Helper()
	for _, m := range messages {
		p.do("SEND|destination:" + to + "|" + m)
	}
	return p
}

func (p *peer) subscribe(to string) *peer {
	p.Helper()
	return p.do("SUBSCRIBE|destination:" + to + "|id:s|")
}

func (p *peer) next(fields ...string) reply {
	p.Helper()
	return p.check(p.reply(p.conn.Receive()), fields...)
}

// gets requires the next messages, and returns the last.
func (p *peer) gets(bodies ...string) (last reply) {
	p.Helper()
	for _, body := range bodies {
		last = p.next("body:" + body)
	}
	return last
}
