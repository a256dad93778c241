package sqs

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// askingListener has connections of which nobody knows who is at the other end.
type askingListener struct{ net.Listener }

type unknownConn struct{ net.Conn }

func (unknownConn) Session() (api.Session, error) { return api.Session{}, nil }
func (unknownConn) Known()                        {}

func (l askingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return unknownConn{c}, nil
}

// allSign takes every signature.
type allSign struct{ api.NoLogins }

func (allSign) Signature(_ context.Context, _, name string, _ func(string) bool) (api.Session, error) {
	return api.Session{Principal: api.Principal{Type: api.UserPrincipal, Name: name}}, nil
}

// serveStrangers serves callers who have to sign their requests.
func serveStrangers(t *testing.T, s *Server) *httptest.Server {
	srv := httptest.NewUnstartedServer(s)
	srv.Listener, srv.Config.ConnContext = askingListener{srv.Listener}, withConn
	srv.Start()
	t.Cleanup(srv.Close)
	return srv
}

// signed makes a request that allSign takes, and that has to succeed.
func signed(t *testing.T, srv *httptest.Server, action, body string) {
	t.Helper()
	now := time.Now().UTC()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, srv.URL, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Amz-Target", targetPrefix+action)
	req.Header.Set("X-Amz-Date", now.Format(timeFormat))
	req.Header.Set("Authorization", fmt.Sprintf("%s Credential=ada/%s/us-east-1/sqs/%s, "+
		"SignedHeaders=host;x-amz-date;x-amz-target, Signature=00", algorithm, now.Format("20060102"), terminator))
	resp, err := srv.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if answer, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %s", action, resp.Status, answer)
	}
}

// TestSlowStrangers: clients that announce long requests and send them slowly, or never, take no memory from callers
// who are known, and do not keep others from making themselves known.
func TestSlowStrangers(t *testing.T) {
	f := newFake()
	f.topics["jobs"] = map[string]string{"queue": "true"}
	s := New(api.Open(f), Options{Logins: allSign{}})
	s.bodies.most = 1 << 20
	srv := serveStrangers(t, s)

	const each = 256 << 10 // what is counted for someone who has sent 200 KiB
	var slow []net.Conn
	for i := range 12 {
		c, err := net.Dial("tcp", srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		slow = append(slow, c)
		_, err = fmt.Fprintf(c, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", bodyMax,
			strings.Repeat("a", 200<<10))
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		for {
			s.bodies.mu.Lock()
			n := len(s.bodies.strangers)
			counted := n > 0 && s.bodies.strangers[n-1].held == each &&
				s.bodies.strangers[n-1].conn.RemoteAddr().String() == c.LocalAddr().String()
			if s.bodies.held > s.bodies.most {
				t.Errorf("strangers have %d bytes", s.bodies.held)
			}
			s.bodies.mu.Unlock()
			if counted {
				break
			}
			time.Sleep(time.Millisecond)
		}
	}
	if !s.bodies.known.TryAcquire(bodiesMax) {
		t.Error("strangers use the memory of known callers")
	} else {
		s.bodies.known.Release(bodiesMax)
	}
	_, _ = io.Copy(io.Discard, slow[0]) // ends, as the server has closed the oldest connection

	signed(t, srv, "SendMessage", `{"QueueUrl":"jobs","MessageBody":"`+strings.Repeat("a", 500<<10)+`"}`)
	if len(f.ready["jobs"]) != 1 {
		t.Error("the message was not sent beside slow strangers")
	}
}

// TestSlowCallers: a known caller holds memory for what it has sent, not for what it has announced. If there is no room
// for the rest, it is told to try again, and holds nothing.
func TestSlowCallers(t *testing.T) {
	b := newBodies()
	from, to := io.Pipe()
	defer to.Close()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", from)
	r.ContentLength = bodyMax
	done := make(chan error, 1)
	go func() {
		_, _, err := b.read(r, func([]byte) error { return nil })
		done <- err
	}()
	_, _ = to.Write([]byte("a")) // returns when the byte has been read
	if !b.known.TryAcquire(bodiesMax - bodyStep) {
		t.Fatal("one byte holds more than the first step")
	}
	_, _ = to.Write(make([]byte, bodyStep-1))
	if err := <-done; !unavailable.is(err) || !b.known.TryAcquire(bodyStep) {
		t.Errorf("without room for the rest: %v", err)
	}
}
