package publish

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// home has one volatile queue, with room for two bytes.
type home struct {
	mq.Directory
	mq.Homes
	bodies string
}

func (*home) Queue(context.Context, mq.Name) (*mq.Queue, error) {
	return &mq.Queue{ID: mq.QueueID{2}}, nil
}

func (h *home) Enqueue(_ *mq.Queue, arrivals []mq.Arrival) []error {
	if len(h.bodies) == 2 {
		return []error{mq.Refuse(mq.Full, "full")}
	}
	h.bodies += string(arrivals[0].Message.Body)
	return []error{nil}
}

func TestRelayedMessagesArriveOnce(t *testing.T) {
	h := new(home)
	s := New(Config{Route: new(route.Router), Directory: h, Homes: h})
	defer s.Close()
	for _, step := range []struct {
		name           string
		stream, serial uint64
		id             byte
		body, want     string
		failures       int
	}{
		{"first", 7, 1, 2, "a", "a", 0}, {"retry", 7, 1, 2, "a", "a", 0}, {"earlier queue", 7, 2, 1, "b", "a", 0},
		{"late attempt", 7, 1, 2, "a", "a", 0}, {"restarted sender", 8, 1, 2, "c", "ac", 0},
		{"full", 8, 2, 2, "d", "ac", 1}, {"retry when full", 8, 2, 2, "d", "ac", 1},
	} {
		m := relayed{id: mq.QueueID{step.id}, message: mq.AppendMessage(nil, &mq.Message{Body: []byte(step.body)})}
		failures, err := s.onEnqueue(t.Context(), enqueueRequest{1, step.stream, step.serial, []relayed{m}})
		if err != nil || len(failures) != step.failures || h.bodies != step.want {
			t.Fatalf("%s: %q, %v, %v", step.name, h.bodies, failures, err)
		}
	}
}

// slowHome has a queue in every virtual host, which refuses the body "!". One call of one tenant waits for resume.
type slowHome struct {
	mq.Directory
	mq.Homes
	slow   tenancy.Key
	slowIn string // the name of the method that waits
	resume chan struct{}
	bodies chan string
}

func (h *slowHome) pause(method string, name mq.Name) {
	if method == h.slowIn && tenancy.Of(name.VHost) == h.slow {
		<-h.resume
	}
}

func (h *slowHome) Queue(_ context.Context, name mq.Name) (*mq.Queue, error) {
	h.pause("Queue", name)
	return queueNamed(name), nil
}

func (h *slowHome) Enqueue(q *mq.Queue, arrivals []mq.Arrival) []error {
	h.pause("Enqueue", q.Name)
	body := string(arrivals[0].Message.Body)
	if body == "!" {
		return []error{mq.Refuse(mq.Full, "full")}
	}
	h.bodies <- body
	return []error{nil}
}

func (h *slowHome) want(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	var got []string
	for len(h.bodies) > 0 {
		got = append(got, <-h.bodies)
	}
	if !slices.Equal(got, want) {
		t.Errorf("enqueued %q, want %q", got, want)
	}
}

func queueNamed(name mq.Name) *mq.Queue {
	q := new(mq.Queue)
	q.Name = name
	return q
}

func messageOf(k tenancy.Key, body string) relayed {
	return relayed{
		queue:   mq.Name{VHost: k.Qualify(mq.DefaultVHost), Name: "q"},
		message: mq.AppendMessage(nil, &mq.Message{Body: []byte(body)}),
	}
}

// A late tenant waits in Queue, and selectors run in Enqueue.
func TestSlowTenantDelaysOnlyItsOwnMessages(t *testing.T) {
	a, b := tenancy.NewKey("a"), tenancy.NewKey("b")
	if addressOf(queueNamed(messageOf(a, "").queue)) == addressOf(queueNamed(messageOf(b, "").queue)) {
		t.Error("two tenants share an outbox")
	}
	for _, method := range []string{"Queue", "Enqueue"} {
		synctest.Test(t, func(t *testing.T) {
			h := &slowHome{slow: a, slowIn: method, resume: make(chan struct{}), bodies: make(chan string, 8)}
			s := New(Config{Route: new(route.Router), Directory: h, Homes: h})
			defer s.Close()
			for i, m := range []relayed{messageOf(a, "a1"), messageOf(b, "b1"), messageOf(b, "b2")} {
				for range 2 { // the second is a retry
					go s.onEnqueue(t.Context(), enqueueRequest{1, 7, uint64(i + 1), []relayed{m}})
					synctest.Wait()
				}
			}
			h.want(t, "b1", "b2")
			close(h.resume)
			h.want(t, "a1")
		})
	}
}

// lateDirectory finds the queue "late" only after resume.
type lateDirectory struct {
	mq.Directory
	resume chan struct{}
}

func (d lateDirectory) Queue(ctx context.Context, name mq.Name) (*mq.Queue, error) {
	if name.Name == "late" {
		select {
		case <-d.resume:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return queueNamed(name), nil
}

// The transport waits for its handlers when it closes, so a handler must end with its call.
func TestInterruptedRequestEndsAndItsRetryContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, h := lateDirectory{resume: make(chan struct{})}, &slowHome{bodies: make(chan string, 8)}
		s := New(Config{Route: new(route.Router), Directory: d, Homes: h})
		defer s.Close()
		req := enqueueRequest{from: 1, stream: 7, serial: 1}
		for _, body := range []string{"a", "!", "b", "c"} {
			req.messages = append(req.messages, messageOf(tenancy.Default, body))
		}
		req.messages[2].queue.Name = "late"
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if failures, err := s.onEnqueue(ctx, req); err != context.DeadlineExceeded {
			t.Fatalf("interrupted request: %v, %v", failures, err)
		}
		h.want(t, "a")
		close(d.resume)
		for range 2 {
			failures, err := s.onEnqueue(t.Context(), req)
			if err != nil || len(failures) != 1 || failures[0].index != 1 {
				t.Errorf("retry: %v, %v", failures, err)
			}
		}
		h.want(t, "b", "c")
	})
}

// A broker of feature level 9 sends the messages of all tenants in one request.
func TestMixedRequestsArriveOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := tenancy.NewKey("a"), tenancy.NewKey("b")
		h := &slowHome{bodies: make(chan string, 8)}
		s := New(Config{Route: new(route.Router), Directory: h, Homes: h})
		defer s.Close()
		req := enqueueRequest{1, 7, 1, []relayed{
			messageOf(b, "!"), messageOf(a, "a1"), messageOf(b, "b1"), messageOf(a, "!"), messageOf(a, "a2"),
		}}
		for range 2 {
			failures, err := s.onEnqueue(t.Context(), req)
			if err != nil || len(failures) != 2 || failures[0].index != 0 || failures[1].index != 3 {
				t.Errorf("%v, %v", failures, err)
			}
		}
		h.want(t, "a1", "a2", "b1")
	})
}

func TestRelaysTakeTurnsDuringAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Route: new(route.Router)})
		defer s.Close()
		const old = feature.TenantRelays - 1
		take := func(home api.BrokerID, level feature.Level, wait time.Duration) (done func()) {
			t.Helper()
			began := time.Now()
			done, err := s.awaitTurn(home, level)
			if time.Since(began) != wait || (err != nil) != (wait == patience) {
				t.Fatalf("broker %d, level %d: %v after %s, want %s", home, level, err, time.Since(began), wait)
			}
			return done
		}
		time.AfterFunc(time.Second, take(1, old, 0))
		take(2, old, 0)
		take(1, feature.TenantRelays, 0)
		take(1, old, time.Second)
		take(1, old, patience)
	})
}

func TestRelayStateOfDeletedTenantsIsRemoved(t *testing.T) {
	s := New(Config{Route: new(route.Router)})
	defer s.Close()
	live := source{1, tenancy.NewKey("live")}
	all := newInboxes(func(k tenancy.Key) bool { return k != live.tenant })
	kept := all.of(live)
	for range 10 * sweepMin {
		k := tenancy.NewKey("deleted")
		all.of(source{1, k})
		s.newOutbox(address{home: 1, tenant: k})
	}
	if all.of(live) != kept {
		t.Error("a live tenant lost its inbox")
	}
	if len(all.bySource) > 2*sweepMin || len(s.outboxes) > 2*sweepMin {
		t.Errorf("%d inboxes and %d outboxes are left", len(all.bySource), len(s.outboxes))
	}
}
