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
	"github.com/flotilla-log/flotilla/broker/internal/server"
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
	srv.Listener, srv.Config.ConnContext = s.front.Conns.Listener(askingListener{srv.Listener}), server.WithConn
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
	req.Header.Set("X-Amz-Date", now.Format("20060102T150405Z"))
	req.Header.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=ada/%s/us-east-1/sqs/aws4_request, "+
		"SignedHeaders=host;x-amz-date;x-amz-target, Signature=00", now.Format("20060102")))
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
	limiter := s.front.Unauthenticated
	limiter.MaxBytes = 1 << 20
	srv := serveStrangers(t, s)

	var slow []net.Conn
	for i := range 12 {
		c, err := net.Dial("tcp", srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		slow = append(slow, c)
		sent, err := fmt.Fprintf(c, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", bodyMax,
			strings.Repeat("a", 200<<10))
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		fit := limiter.MaxBytes / sent
		if i >= fit {
			_, _ = io.Copy(io.Discard, slow[i-fit]) // ends, as the server closes the oldest connection
		}
		for {
			_, held := limiter.Usage()
			if held > limiter.MaxBytes {
				t.Fatalf("strangers have %d bytes", held)
			}
			if held == min(i+1, fit)*sent {
				break
			}
			time.Sleep(time.Millisecond)
		}
	}
	if !s.front.Memory.TryAcquire(server.DefaultRequestBytes) {
		t.Error("strangers use the memory of known callers")
	} else {
		s.front.Memory.Release(server.DefaultRequestBytes)
	}

	signed(t, srv, "SendMessage", `{"QueueUrl":"jobs","MessageBody":"`+strings.Repeat("a", 500<<10)+`"}`)
	if len(f.ready["jobs"]) != 1 {
		t.Error("the message was not sent beside slow strangers")
	}
}

// TestSlowCallers: a known caller holds memory for what it has sent, not for what it has announced. If there is no room
// for the rest, it is told to try again, and holds nothing.
func TestSlowCallers(t *testing.T) {
	s := New(api.Open(newFake()), Options{})
	b := s.front.Memory
	from, to := io.Pipe()
	defer to.Close()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", from)
	r.ContentLength = bodyMax
	done := make(chan error, 1)
	go func() {
		_, _, _, err := s.answer(r, nil)
		done <- err
	}()
	_, _ = to.Write([]byte("a")) // returns when the byte has been read
	if !b.TryAcquire(server.DefaultRequestBytes - server.BodyStep) {
		t.Fatal("one byte holds more than the first step")
	}
	_, _ = to.Write(make([]byte, server.BodyStep-1))
	if err := <-done; !unavailable.is(err) || !b.TryAcquire(server.BodyStep) {
		t.Errorf("without room for the rest: %v", err)
	}
}
