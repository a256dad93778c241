package pubsub

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

const testEndpoint = "http://127.0.0.1:0"

// oneEach is a broker with one message for each subscription, and an endpoint that takes all.
type oneEach struct {
	api.Broker
	mu                       sync.Mutex
	taken, accepted, waiting map[string]bool
}

func newOneEach() *oneEach {
	return &oneEach{taken: map[string]bool{}, accepted: map[string]bool{}, waiting: map[string]bool{}}
}

// mark returns whether the name was in the set already.
func (b *oneEach) mark(set map[string]bool, name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	had := set[name]
	set[name] = true
	return had
}

func (b *oneEach) counts() (accepted, waiting int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.accepted), len(b.waiting)
}

func (b *oneEach) ReceiveMessages(ctx context.Context, req api.ReceiveRequest) ([]api.Delivery, error) {
	if had := b.mark(b.taken, req.Subscription); !had {
		return []api.Delivery{{Token: make(api.MessageToken, api.MessageTokenBytes)}}, nil
	}
	if req.Wait > 0 {
		b.mark(b.waiting, req.Subscription)
		server.Pause(ctx, req.Wait)
	}
	return nil, nil
}

func (*oneEach) DescribeSubscription(context.Context, string) (api.SubscriptionDescription, error) {
	return api.SubscriptionDescription{Settings: map[string]string{pushNote: testEndpoint}}, nil
}

func (b *oneEach) SettleMessages(_ context.Context, ref api.QueueRef, list []api.Settlement) ([]error, error) {
	if list[0].Verb == api.SettleAccept {
		b.mark(b.accepted, ref.Subscription)
	}
	return make([]error, len(list)), nil
}

func (*oneEach) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

// pusher has room for so many goroutines of subscriptions.
func (b *oneEach) pusher(goroutines int64) *pusher {
	p := newPusher(b, hclog.NewNullLogger())
	p.client.Transport = b
	p.memory, p.waiting = server.NewBudget(pushMemoryDefault), server.NewBudget(goroutines*waitingBytes)
	return p
}

func (p *pusher) startNamed(ctx, own context.Context, name string) {
	s := &pushed{pusher: p, set: map[string]string{pushNote: testEndpoint}, slots: make(chan struct{}, pushesMax)}
	s.Subscription, s.lock = name, time.Minute
	p.start(ctx, job{own, s})
}

func TestSubscriptionsBeyondTheShareArePolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newOneEach()
		p := b.pusher(16)
		ctx, cancel := context.WithCancel(t.Context())
		defer p.all.Wait()
		defer cancel()
		expect := func(what string, accepted, waited int) {
			t.Helper()
			server.Pause(ctx, 3*pollIdle)
			if a, w := b.counts(); a != accepted || w != waited {
				t.Fatalf("%s: %d subscriptions have pushed and %d have waited, want %d and %d", what, a, w, accepted, waited)
			}
		}
		first, remove := context.WithCancel(ctx)
		defer remove()
		p.startNamed(ctx, first, "first")
		for i := range 99 {
			p.startNamed(ctx, ctx, fmt.Sprint(i))
		}
		expect("one tenant", 100, 14)
		p.startNamed(ctx, ctx, tenancy.NewKey("other").Qualify("s"))
		expect("another tenant", 101, 15)
		remove()
		expect("after a removal", 101, 16)
	})
}

func TestWorstPushSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const subscriptions = 200
		p := newOneEach().pusher(2 * subscriptions)
		usage := p.waiting.Watch("", hclog.NewNullLogger())
		ctx, cancel := context.WithCancel(t.Context())
		defer p.all.Wait()
		defer cancel()
		pooltest.CheckCharge(t, func() (any, int64) {
			for i := range subscriptions {
				p.startNamed(ctx, ctx, fmt.Sprintf("%249d", i))
			}
			synctest.Wait()
			return p, usage().Used
		})
	})
}

// silent is an endpoint that never answers.
type silent struct{}

func (silent) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestWorstPushes(t *testing.T) {
	attributes := func(n int, value string) (r record.Record) {
		for i := range n {
			r.Headers = append(r.Headers, record.HeaderField{Key: strconv.FormatInt(int64(i), 36), Value: []byte(value)})
		}
		return r
	}
	for name, shape := range map[string]struct {
		raw     string
		message func() record.Record
	}{
		"data":                  {"", func() record.Record { return record.Record{Value: make([]byte, 100<<10)} }},
		"escaped attributes":    {"", func() record.Record { return attributes(100, strings.Repeat("\x01", 1024)) }},
		"attributes as headers": {rawMetadata, func() record.Record { return attributes(3600, "") }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &pushed{pusher: newOneEach().pusher(1)}
				s.set = map[string]string{pushNote: testEndpoint, pushRawNote: shape.raw}
				s.client.Transport, s.lock = silent{}, time.Minute
				usage := s.memory.Watch("", hclog.NewNullLogger())
				ctx, cancel := context.WithCancel(t.Context())
				defer s.all.Wait()
				defer cancel()
				pooltest.CheckCharge(t, func() (any, int64) {
					for range 20 {
						got := []api.Delivery{{Token: make(api.MessageToken, api.MessageTokenBytes), Record: shape.message()}}
						push := s.admit(ctx, got, false)[0]
						s.all.Go(func() { s.deliver(ctx, push.Delivery) })
					}
					synctest.Wait()
					return s, usage().Used
				})
			})
		})
	}
}
