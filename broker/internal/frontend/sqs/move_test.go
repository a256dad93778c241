package sqs

import (
	"context"
	"net"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// revocable has sessions that end with a context.
type revocable struct {
	allSign
	user context.Context
}

func (r revocable) Watch(_ api.Session, end func()) (release func()) {
	stop := context.AfterFunc(r.user, end)
	return func() { stop() }
}

// stuck has a dead-letter queue from which a task never gets anything.
type stuck struct {
	*fake
	asked chan context.Context
}

func (stuck) ListQueues(context.Context) ([]api.QueueDescription, error) {
	return []api.QueueDescription{{Name: "jobs", DeadLetter: "dead"}}, nil
}

func (stuck) DescribeTopic(context.Context, string) (d api.TopicDescription, err error) {
	return d, nil
}

func (s stuck) ReceiveMessages(ctx context.Context, _ api.ReceiveRequest) ([]api.Delivery, error) {
	s.asked <- ctx
	<-ctx.Done()
	return nil, ctx.Err()
}

// TestMoveEndsWithItsUser: a task outlives its request, but not the user in whose name it sends messages.
func TestMoveEndsWithItsUser(t *testing.T) {
	b := stuck{newFake(), make(chan context.Context, 1)}
	b.topics["dead"] = map[string]string{"queue": "true"}
	user, remove := context.WithCancel(t.Context())
	defer remove()
	s := New(api.Open(b), Options{Logins: revocable{user: user}})
	srv := serveStrangers(t, s)
	signed(t, srv, "StartMessageMoveTask", `{"SourceArn":"arn:aws:sqs:us-east-1:000000000000:dead"}`)
	srv.Close() // waits for the request's end
	if err := (<-b.asked).Err(); err != nil {
		t.Fatalf("the task has ended with its request: %v", err)
	}
	remove()
	s.front.Wait()
}

// certified is a connection whose client has shown a certificate.
type certified struct {
	unknownConn
	session api.Session
}

func (c certified) Session() (api.Session, error) { return c.session, nil }

// watching has the sessions that are watched, by what ends them.
type watching struct {
	api.NoLogins
	open *sync.Map
}

func (w watching) Watch(s api.Session, end func()) (release func()) {
	w.open.Store(&end, s)
	return func() { w.open.Delete(&end) }
}

// TestMoveEndsWithItsCertificate: the connection is closed when a certificate ends, but a task outlives that.
func TestMoveEndsWithItsCertificate(t *testing.T) {
	b := stuck{newFake(), make(chan context.Context, 1)}
	b.topics["dead"] = map[string]string{"queue": "true"}
	session := api.Session{Principal: api.Principal{Type: api.UserPrincipal, Name: "ada"},
		Expires: time.Now().Add(time.Hour)}
	logins := watching{open: &sync.Map{}}
	s := New(api.Open(b), Options{Logins: logins})
	defer s.Stop(t.Context())
	srv := httptest.NewUnstartedServer(s)
	srv.Config.ConnContext = func(ctx context.Context, nc net.Conn) context.Context {
		return server.WithConn(ctx, certified{unknownConn{nc}, session})
	}
	srv.Start()
	defer srv.Close()
	signed(t, srv, "StartMessageMoveTask", `{"SourceArn":"arn:aws:sqs:us-east-1:000000000000:dead"}`)
	task := <-b.asked
	for end, watched := range logins.open.Range {
		if watched.(api.Session).Expires.Equal(session.Expires) {
			(*end.(*func()))()
		}
	}
	if task.Err() == nil {
		t.Error("the task goes on")
	}
}
