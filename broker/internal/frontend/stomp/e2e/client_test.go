package e2e

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// peer is a client. A frame is written on one line, with "|" between its command, its headers and its body.
type peer struct {
	*testing.T
	conn     net.Conn
	in       *bufio.Reader
	messages []reply // those that arrived before a receipt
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
	return &peer{T: t, conn: conn, in: bufio.NewReader(conn)}
}

func (p *peer) connect(headers ...string) *peer {
	p.Helper()
	p.write(strings.Join(append([]string{"CONNECT"}, headers...), "|") + "|accept-version:1.1,1.2|")
	p.check(p.read(), "command:CONNECTED")
	return p
}

func (p *peer) write(frame string) {
	p.Helper()
	i := strings.LastIndex(frame, "|")
	_, err := io.WriteString(p.conn, strings.ReplaceAll(frame[:i], "|", "\n")+"\n\n"+frame[i+1:]+"\x00")
	must(p.T, err)
}

func (p *peer) read() reply {
	p.Helper()
	text, err := p.in.ReadString(0)
	must(p.T, err)
	head, body, _ := strings.Cut(strings.Trim(text, "\n\x00"), "\n\n")
	lines := strings.Split(head, "\n")
	r := reply{"command": lines[0], "body": body}
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ":")
		r[name] = value
	}
	return r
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
	p.write(strings.Replace(frame, "|", "|receipt:r|", 1))
	r := p.read()
	for ; r["command"] == "MESSAGE"; r = p.read() {
		p.messages = append(p.messages, r)
	}
	return r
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
	_, _ = io.WriteString(p.conn, "DISCONNECT\n\n\x00") // the broker may have closed it already
	_, _ = io.Copy(io.Discard, p.in)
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
	if len(p.messages) == 0 {
		p.messages = append(p.messages, p.read())
	}
	r := p.messages[0]
	p.messages = p.messages[1:]
	return p.check(r, append(fields, "command:MESSAGE")...)
}

// gets requires the next messages, and returns the last.
func (p *peer) gets(bodies ...string) (last reply) {
	p.Helper()
	for _, body := range bodies {
		last = p.next("body:" + body)
	}
	return last
}
