package pubsub

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// stalledEndpoints is a broker with one large message for each subscription, and the subscriptions' endpoints. An
// endpoint reads nothing until it is healed.
type stalledEndpoints struct {
	api.Broker
	value []byte

	mu            sync.Mutex
	taken, healed map[string]bool
	accepted      map[string]chan struct{}
}

func (b *stalledEndpoints) ReceiveMessages(ctx context.Context, req api.ReceiveRequest) ([]api.Delivery, error) {
	for began := time.Now(); ctx.Err() == nil; server.Pause(ctx, time.Second) {
		b.mu.Lock()
		taken := b.taken[req.Subscription]
		b.taken[req.Subscription] = true
		b.mu.Unlock()
		if !taken {
			server.Pause(ctx, time.Millisecond) // the subscriptions then differ in their times
			d := api.Delivery{Token: make(api.MessageToken, api.MessageTokenBytes)}
			d.Value = b.value
			return []api.Delivery{d}, nil
		}
		if time.Since(began) >= req.Wait {
			break
		}
	}
	return nil, nil
}

func (*stalledEndpoints) DescribeSubscription(context.Context, string) (api.SubscriptionDescription, error) {
	return api.SubscriptionDescription{Settings: map[string]string{pushNote: testEndpoint}}, nil
}

func (b *stalledEndpoints) SettleMessages(_ context.Context, q api.QueueRef, list []api.Settlement) ([]error, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if list[0].Verb == api.SettleAccept {
		close(b.accepted[q.Subscription])
	} else {
		b.taken[q.Subscription] = false
	}
	return make([]error, len(list)), nil
}

func (b *stalledEndpoints) RoundTrip(req *http.Request) (*http.Response, error) {
	b.mu.Lock()
	healed := b.healed[req.Header.Get("x-goog-pubsub-subscription-name")]
	b.mu.Unlock()
	if !healed {
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	httptrace.ContextClientTrace(req.Context()).WroteRequest(httptrace.WroteRequestInfo{})
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func (b *stalledEndpoints) start(ctx context.Context, p *pusher, name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.accepted[name] = make(chan struct{})
	set := map[string]string{pushNote: testEndpoint, pushNameNote: name, pushRawNote: rawMetadata}
	s := &pushed{pusher: p, set: set, slots: make(chan struct{}, pushesMax)}
	s.Subscription, s.lock = name, 10*time.Minute
	p.start(ctx, job{ctx, s})
}

// heal lets an endpoint read, and returns a channel that is closed when its message is acknowledged.
func (b *stalledEndpoints) heal(name string) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.healed[name] = true
	return b.accepted[name]
}

// The pools are those of a broker with a memory limit of 512 MiB.
func TestPushPassesTheRetriesOfStalledEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &stalledEndpoints{value: make([]byte, 1_000_000), taken: map[string]bool{}, healed: map[string]bool{},
			accepted: map[string]chan struct{}{}}
		p := newPusher(b, hclog.NewNullLogger())
		p.client.Transport, p.waiting = b, server.NewBudget(waitingDefault)
		p.memory, p.spare = server.NewBudget(16<<20), server.NewBudget(16<<20)
		ctx, cancel := context.WithCancel(t.Context())
		defer p.all.Wait()
		defer cancel()
		expect := func(within time.Duration, names ...string) {
			t.Helper()
			deadline := time.After(within)
			for _, name := range names {
				b.heal(name)
			}
			for _, name := range names {
				select {
				case <-b.heal(name):
				case <-deadline:
					t.Fatalf("%s has not got its message within %s", name, within)
				}
			}
		}
		const stalled = 300
		var healthy, recovering []string
		for i := range stalled {
			b.start(ctx, p, fmt.Sprint("stalled-", i))
			if i%10 == 0 {
				name := fmt.Sprint("healthy-", i)
				b.start(ctx, p, name)
				b.heal(name)
				healthy, recovering = append(healthy, name), append(recovering, fmt.Sprint("stalled-", i))
			}
		}
		server.Pause(ctx, time.Second)
		otherTenant := tenancy.NewKey("other").Qualify("s")
		b.start(ctx, p, otherTenant)
		expect(time.Second, otherTenant)
		expect(stalled*200*time.Millisecond, healthy...) // the manual states this limit
		server.Pause(ctx, pushPauseMax)
		for i := range 20 {
			name := fmt.Sprint("later-", i)
			b.start(ctx, p, name)
			expect(10*time.Second, name)
			server.Pause(ctx, 7*time.Second)
		}
		expect(10*pushPauseMax, recovering...) // retries come last, but they do not starve
	})
}
