package pubsub

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// A push subscription waits for messages in a goroutine of its own, which is charged to its tenant's share of a pool.
// The subscriptions that do not fit are polled in turn by one goroutine for each tenant, until there is room.

const (
	// waitingBytes is for the stack of a subscription's goroutine, and for its receive.
	waitingBytes = 24 << 10
	// waitingDefault is the pool of a broker without a memory limit.
	waitingDefault = 2 << 30
	// pollEvery is the pause of a poller after a subscription, and pollIdle that after a round without messages.
	pollEvery, pollIdle = 2 * time.Millisecond, time.Second
)

// job is a subscription, with the context that ends when it changes.
type job struct {
	ctx context.Context
	*pushed
}

// polled has the subscriptions that wait for the next round. A tenant has a key for as long as its poller runs.
type polled struct {
	mu       sync.Mutex
	byTenant map[tenancy.Key][]job
}

// add reports whether the caller must start the tenant's poller.
func (p *polled) add(tenant tenancy.Key, j job) (first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byTenant == nil {
		p.byTenant = map[tenancy.Key][]job{}
	}
	list, running := p.byTenant[tenant]
	p.byTenant[tenant] = append(list, j)
	return !running
}

// take returns the subscriptions of a round. If there are none, the poller must end.
func (p *polled) take(tenant tenancy.Key) []job {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := p.byTenant[tenant]
	p.byTenant[tenant] = nil
	if len(list) == 0 {
		delete(p.byTenant, tenant)
	}
	return list
}

// start serves a subscription until its own context ends. ctx is that of the pusher.
func (p *pusher) start(ctx context.Context, j job) {
	if j.tryRun() {
		return
	}
	tenant := tenancy.Of(j.Subscription)
	if first := p.polled.add(tenant, j); first {
		p.all.Go(func() { p.poll(ctx, tenant) })
	}
}

// tryRun gives the subscription a goroutine, unless its tenant's share is used up.
func (j job) tryRun() bool {
	share := j.waiting.ShareOf(j.tenantUser())
	if share.Reserve(j.ctx, waitingBytes, 0) != nil {
		return false
	}
	j.all.Go(func() {
		defer share.Release(waitingBytes)
		j.run(j.ctx)
	})
	return true
}

func (p *pusher) poll(ctx context.Context, tenant tenancy.Key) {
	for round := p.polled.take(tenant); len(round) > 0; round = p.polled.take(tenant) {
		pause := pollIdle
		for _, j := range round {
			if j.ctx.Err() != nil || j.tryRun() {
				continue
			}
			if busy := j.pollOnce(); busy {
				pause = 0
			}
			p.polled.add(tenant, j)
			server.Pause(ctx, pollEvery)
		}
		server.Pause(ctx, pause)
	}
}

// pollOnce pushes what a subscription has, and reports whether that was anything. It waits neither for messages nor
// for the endpoint.
func (j job) pollOnce() bool {
	if len(j.slots) == cap(j.slots) || time.Since(j.polledAt) < j.backoff() {
		return false
	}
	j.polledAt = time.Now()
	pushes, _ := j.pushNext(j.ctx, 0) // the next round retries
	return pushes > 0
}
