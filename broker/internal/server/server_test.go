package server

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/server/readiness"
)

func listen(t *testing.T, s *Server) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error)
	go func() { served <- s.Serve("TEST", l) }()
	t.Cleanup(func() {
		s.Stop(t.Context())
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

func send(t *testing.T, addr, request string) net.Conn {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(time.Minute))
	_, _ = io.WriteString(nc, request)
	return nc
}

// reply reads until the server closes the connection.
func reply(t *testing.T, nc net.Conn) string {
	t.Helper()
	b, err := io.ReadAll(nc)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the connection stays open")
	}
	return string(b)
}

const get = "GET / HTTP/1.0\r\n\r\n"

// eachTransport runs a test with a function that makes a server answer all requests with the result of f.
func eachTransport(t *testing.T, test func(t *testing.T, handle func(s *Server, f func() string))) {
	t.Run("TCP", func(t *testing.T) {
		test(t, func(s *Server, f func() string) {
			s.HandleTCP(func(c *Client) {
				_, _ = io.ReadFull(c, make([]byte, len(get)))
				_, _ = io.WriteString(c, f())
			})
		})
	})
	t.Run("HTTP", func(t *testing.T) {
		test(t, func(s *Server, f func() string) {
			s.HandleHTTP(HTTP{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, f())
			})})
		})
	})
}

func TestServerGatesAndRecovers(t *testing.T) {
	eachTransport(t, func(t *testing.T, handle func(*Server, func() string)) {
		var calls, recovered atomic.Int32
		s := NewServer(Config{
			MaxConnections: 1, // a leaked slot would block the next connection
			Gate:           readiness.New(readiness.Config{Reason: func() string { return "no quorum" }}),
			Panics:         panics.NewReporter(hclog.NewNullLogger(), func(string) { recovered.Add(1) }, nil),
		})
		handle(s, func() string {
			if calls.Add(1) == 1 {
				panic(panics.ErrInjected)
			}
			return "served"
		})
		addr := listen(t, s)
		if got := reply(t, send(t, addr, get)); calls.Load() > 0 {
			t.Fatalf("a request has passed a closed gate: %q", got)
		}
		s.Gate.Open()
		if got := reply(t, send(t, addr, get)); got != "" || recovered.Load() != 1 {
			t.Errorf("a panic: got %q, with %d recovered", got, recovered.Load())
		}
		if got := reply(t, send(t, addr, get)); !strings.HasSuffix(got, "served") {
			t.Errorf("after a panic: %q", got)
		}
	})
}

func TestStopLetsRequestsFinish(t *testing.T) {
	eachTransport(t, func(t *testing.T, handle func(*Server, func() string)) {
		s, began := NewServer(Config{}), make(chan struct{})
		handle(s, func() string {
			close(began)
			<-s.Stopping.Done()
			return "finished"
		})
		nc := send(t, listen(t, s), get)
		<-began
		s.Stop(t.Context())
		if got := reply(t, nc); !strings.HasSuffix(got, "finished") {
			t.Errorf("got %q", got)
		}
	})
}

// An append may complete after a panic has ended its stream.
func TestReleaseAfterClose(t *testing.T) {
	a := Account{Budget: NewBudget(10)}
	if a.Reserve(t.Context(), 7, 0) != nil || a.Reserve(t.Context(), 4, 0) == nil {
		t.Fatal("the budget is not 10 bytes")
	}
	a.Release(2)
	a.Close()
	a.Release(5)
	if !a.Budget.TryAcquire(10) || a.Budget.TryAcquire(1) {
		t.Error("the budget has changed its size")
	}
}
