package kafka

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Each connection opens the broker for its caller once, and again when the client changes its client ID.
func TestCallers(t *testing.T) {
	var mu sync.Mutex
	var callers []api.Caller
	f := newFake()
	_, addr := serveAccess(t, func(c api.Caller) api.Broker {
		mu.Lock()
		defer mu.Unlock()
		callers = append(callers, c)
		return f
	}, Options{})
	w := dial(t, addr)
	req := kmsg.NewPtrMetadataRequest()
	for _, id := range []string{"a", "a", "b"} {
		w.write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(id)).AppendRequest(nil, req, 1))
		w.receive(req, 1)
	}
	want := api.Caller{Principal: api.Anonymous, ClientID: "a", Host: "127.0.0.1", Listener: api.DefaultKafkaListener}
	unnamed, other := want, want
	unnamed.ClientID, other.ClientID = "", "b" // before the first request, nobody knows the client's ID
	mu.Lock()
	defer mu.Unlock()
	if !slices.Equal(callers, []api.Caller{unnamed, want, other}) {
		t.Errorf("%+v", callers)
	}
}

// blocking is a broker on which ListGroupsHere, which only reads, and DeleteGroup, which changes something, wait until
// end is closed.
type blocking struct {
	api.Broker
	began chan context.Context
	end   chan struct{}
}

func (b *blocking) block(ctx context.Context) error {
	b.began <- ctx
	select {
	case <-ctx.Done():
	case <-b.end:
	}
	return ctx.Err()
}

func (b *blocking) ListGroupsHere(ctx context.Context) ([]api.GroupSummary, error) {
	return nil, b.block(ctx)
}

func (b *blocking) DeleteGroup(ctx context.Context, _ string) error { return b.block(ctx) }

// A request that only reads ends with its client; one that changes something is carried out.
func TestRequestsOfAClientThatHasGone(t *testing.T) {
	b := &blocking{newFake(), make(chan context.Context), make(chan struct{})}
	s, addr := serve(t, b, Options{})
	leave := func(req kmsg.Request) context.Context {
		t.Helper()
		w := dial(t, addr)
		w.send(req, 1)
		ctx := <-b.began
		s.mu.Lock()
		var present context.Context
		for c := range s.conns {
			present = c.present
		}
		s.mu.Unlock()
		_ = w.conn.Close()
		select {
		case <-present.Done():
		case <-time.After(time.Minute):
			t.Fatal("the server does not notice that its client has gone")
		}
		return ctx
	}
	select {
	case <-leave(kmsg.NewPtrListGroupsRequest()).Done(): // a moment after the connection's context
	case <-time.After(time.Minute):
		t.Error("a request that reads goes on without its client")
	}
	for s.Connections() > 0 {
		time.Sleep(time.Millisecond)
	}
	del := kmsg.NewPtrDeleteGroupsRequest()
	del.Groups = []string{"g"}
	if ctx := leave(del); ctx.Err() != nil {
		t.Error("a request that changes something was given up")
	}
	close(b.end)
}
