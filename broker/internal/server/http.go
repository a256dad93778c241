package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
)

// HTTP describes a protocol over HTTP/1.1.
type HTTP struct {
	Handler http.Handler
	// NotReady answers instead of Handler while the readiness gate is closed. Default: status 503.
	NotReady func(http.ResponseWriter, *http.Request, error)
	// Ungated adds routes that are served while the gate is closed. They must contain their own panics. It may be nil.
	Ungated func(rest http.Handler) http.Handler
	// ReadTimeout and WriteTimeout are those of http.Server. Default StallTimeout.
	ReadTimeout, WriteTimeout time.Duration
	// Multiplexed also offers HTTP/2, with and without TLS, for requests with large bodies.
	Multiplexed bool
	// DiscardBytes raises the size up to which a refused body is read to its end, also for an unauthenticated client.
	DiscardBytes int64

	http2 bool // also serve HTTP/2; see AlsoHTTP
}

// headerBytesMax limits the size of the headers of a request, and thereby their number.
const headerBytesMax = 64 << 10

// HandleHTTP makes s serve HTTP.
func (s *Server) HandleHTTP(h HTTP) {
	handler := s.Panics.Handler(s.Name, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch err := s.admitHTTP(w, r); {
		case err == nil:
			h.Handler.ServeHTTP(w, r)
		case h.NotReady != nil:
			h.NotReady(w, r, err)
		default:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	}))
	if h.Ungated != nil {
		handler = h.Ungated(handler)
	}
	srv := &http.Server{
		Handler: s.DiscardingBodies(handler, h.DiscardBytes), ConnContext: WithConn,
		ErrorLog:       s.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
		MaxHeaderBytes: headerBytesMax, MaxHeaderValueCount: headerBytesMax,
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		ReadTimeout: cmp.Or(h.ReadTimeout, StallTimeout), WriteTimeout: cmp.Or(h.WriteTimeout, StallTimeout),
	}
	if h.http2 || h.Multiplexed {
		srv.Protocols = new(http.Protocols)
		srv.Protocols.SetHTTP1(true)
		srv.Protocols.SetUnencryptedHTTP2(true) // TLS is below the connections that srv accepts
		srv.HTTP2 = &http.HTTP2Config{
			MaxConcurrentStreams: 100, MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerConnection: 256 << 10,
			WriteByteTimeout: StallTimeout,
		}
	}
	alpn := []string{"http/1.1"}
	if h.Multiplexed {
		alpn = []string{"h2", "http/1.1"}
		// The connection's window covers all streams, so that a request that waits for memory blocks no other.
		streams, window := 30, 128<<10
		if s.Limited() {
			streams, window = 16, 64<<10
		}
		srv.HTTP2.MaxConcurrentStreams, srv.HTTP2.MaxReceiveBufferPerStream = streams, window
		srv.HTTP2.MaxReceiveBufferPerConnection = streams * window
	}
	s.Transport = Transport{
		ALPN: alpn, GatesRequests: true, DivertsRequests: true,
		Serve: func(_ string, l net.Listener) error { return srv.Serve(l) },
		Drain: func() { _ = srv.Shutdown(s.Aborting) },
		Close: func() { _ = srv.Close() },
	}
}

// admitHTTP ends the connection of a diverted request, so that a load balancer can send the retry to another broker.
func (s *Server) admitHTTP(w http.ResponseWriter, r *http.Request) error {
	if err := s.Diverted(ConnOf(r)); err != nil {
		w.Header().Set("Connection", "close")
		return err
	}
	return s.Gate.Admit(r.Context())
}

type connKey struct{}

// WithConn is an http.Server.ConnContext for ConnOf and api.PrincipalFrom.
func WithConn(ctx context.Context, nc net.Conn) context.Context {
	return context.WithValue(api.WithConn(ctx, nc), connKey{}, nc)
}

// ConnOf returns the connection of a request, or nil if another HTTP server has accepted it.
func ConnOf(r *http.Request) api.Conn {
	c, _ := r.Context().Value(connKey{}).(api.Conn)
	return c
}

// WhileValid returns a context that also ends with the session, and when the server aborts. A request that waits
// for an event must watch Stopping too.
func (s *Server) WhileValid(ctx context.Context, session api.Session) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(api.WithSession(ctx, session))
	detach, unwatch := context.AfterFunc(s.Aborting, cancel), s.Logins.Watch(session, cancel)
	return ctx, func() {
		unwatch()
		detach()
		cancel()
	}
}

// BodyStep is how much of a request body is read at first.
const BodyStep = 4 << 10

// ErrIncompleteBody says that a request ended before its Content-Length.
var ErrIncompleteBody = errors.New("the request body is incomplete")

// ReadBody reads a body whose ContentLength the caller has checked, and charges it to an empty account. The memory
// doubles as bytes arrive, so announcing a large body costs nothing. A limited server charges it at once.
//
// authenticate gets the whole body, because a signature may cover it. Until it has succeeded, the body of an
// unauthenticated connection counts only against the limit for those, and takes no memory from other clients.
func ReadBody(r *http.Request, memory *Account, authenticate func(body []byte) error) (body []byte, err error) {
	arrived, err := ReserveBody(r, memory, r.ContentLength)
	if err != nil {
		return nil, err
	}
	defer arrived()
	charge := func(total int) error {
		held, timeout := memory.held.Load(), StallTimeout
		if int64(total) <= held || total <= SmallRequest && limitedConn(r) != nil {
			return nil
		}
		if held > 0 {
			timeout = 0 // or else requests could wait for one another
		}
		return memory.Reserve(r.Context(), int64(total)-held, timeout)
	}
	c, ours := ConnOf(r).(*Conn)
	for n := int(r.ContentLength); len(body) < n; {
		have, room := len(body), min(max(2*len(body), BodyStep, int(memory.Held())), n)
		if !ours || c.authenticated() {
			if err := charge(room); err != nil {
				return nil, err
			}
		}
		body = append(make([]byte, 0, room), body...)[:room]
		if _, err := io.ReadFull(r.Body, body[have:]); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrIncompleteBody, err)
		}
	}
	if err := authenticate(body); err != nil {
		return nil, err
	}
	return body, charge(len(body))
}
