package rest

import (
	"context"
	"net/http"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Call describes one operation of an API.
type Call struct {
	// Name is a metric label.
	Name string
	// Usage selects the quota.
	Usage api.Usage
	// Timeout bounds the request. With 0, it lasts as long as the client's session.
	Timeout time.Duration
}

// Request is one request, and what it holds until Close. It belongs to the goroutine of its handler.
type Request struct {
	HTTP *http.Request
	// Caller is the client, and Memory its share of the broker's request memory. Admit sets them.
	Caller api.Caller
	Memory server.Account
	// Broker applies the client's permissions and quotas. Begin sets it.
	Broker api.Broker

	server          *Server
	session         api.Session
	slots           server.Account
	name            string
	began           time.Time
	release, cancel context.CancelFunc
}

// NewRequest returns a Request, which the caller must close.
func (s *Server) NewRequest(r *http.Request) *Request { return &Request{HTTP: r, server: s} }

// Admit authenticates the client, and counts its connection against the limits of its tenant and user. urlToken is a
// bearer token from the URL, or empty. Admit fails with CodeAuthenticationFailed, CodeThrottled or an *Error.
func (q *Request) Admit(urlToken string) error {
	s := q.server
	session, err := s.authenticate(q.HTTP, urlToken)
	if err != nil {
		return err
	}
	if err := s.admit(server.ConnOf(q.HTTP), session.Principal); err != nil {
		return err
	}
	server.NoteRequest(server.ConnOf(q.HTTP), session.Principal, "", q.HTTP.UserAgent)
	q.session = session
	q.Caller = api.Caller{
		Principal: session.Principal, ClientID: s.front.Name, Host: server.HostOf(q.HTTP.RemoteAddr), Listener: s.listener,
	}
	q.Memory.Budget = s.front.Memory.ShareOf(session.Principal)
	return nil
}

// Begin starts the call of an admitted request, and waits until the client is within its quota. The context also ends
// with the session, and when the server aborts.
func (q *Request) Begin(call Call) (context.Context, error) {
	front := q.server.front
	q.name, q.began = call.Name, time.Now()
	ctx, release := front.WhileValid(q.HTTP.Context(), q.session)
	q.release = release
	if call.Timeout > 0 {
		ctx, q.cancel = context.WithTimeout(ctx, call.Timeout)
	}
	q.Broker = front.Access(q.Caller)
	return ctx, server.Throttle(ctx, q.Broker, call.Usage)
}

// TakeSlots waits for n of the API's Slots, within the user's share, and holds them until the response is written. It
// is called at most once, and only from a Handler.
func (q *Request) TakeSlots(ctx context.Context, n int64, timeout time.Duration) error {
	q.slots.Budget = q.server.slots.ShareOf(q.Caller.Principal)
	return q.slots.Reserve(ctx, n, timeout)
}

// EvictIfSlow disconnects a client that is slow to transfer n bytes while others wait for its memory or its slots.
func (q *Request) EvictIfSlow(n int64) (stop func()) {
	memory, slots := q.evictFrom(&q.Memory, n), q.evictFrom(&q.slots, n)
	return func() {
		memory()
		slots()
	}
}

func (q *Request) evictFrom(held *server.Account, n int64) (stop func()) {
	if held.Held() == 0 {
		return func() {}
	}
	return held.Budget.Evict(server.ConnOf(q.HTTP), server.TransferTime(n))
}

// Close releases all that the request holds, and records the duration of its call.
func (q *Request) Close() {
	q.slots.Close()
	q.Memory.Close()
	if q.cancel != nil {
		q.cancel()
	}
	if q.release != nil {
		q.release()
		q.server.front.OnRequest(q.name, time.Since(q.began))
	}
}
