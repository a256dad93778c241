package pubsub

import (
	"context"
	"net/http/httptrace"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// pushMemoryDefault is the pool of a broker without a memory limit.
	pushMemoryDefault = 512 << 20
	// pushOverheadBytes is for the connection and the goroutines of one push.
	pushOverheadBytes = 32 << 10
	// attributeBytes is for the map entries of one attribute.
	attributeBytes = 256
	// spareWait is how long a polled subscription waits for spare memory. It is short, because the message is locked
	// meanwhile.
	spareWait = time.Second
	// evictedPause follows the first push that was cancelled for its memory, and pushPauseMax the further ones.
	evictedPause = 5 * time.Second
	// roomPauseMax is the longest time between two looks for room, by a subscription that has pushes under way.
	roomPauseMax = 10 * time.Second
)

// pushBytes counts a message three times: as a record, encoded, and in the request. Attributes count twice as much,
// because JSON has escapes of six bytes.
func pushBytes(memory *server.Budget, d *api.Delivery) int64 {
	bytes := pushOverheadBytes + 3*record.RecordSizeMax(d.Record)
	for _, h := range d.Headers {
		bytes += attributeBytes + 3*(len(h.Key)+len(h.Value))
	}
	return memory.Clamp(int64(bytes))
}

// share is the part of the pool that the subscription may fill. It has the share of a user of its tenant.
func (s *pushed) share() *server.Budget { return s.memory.ShareOf(api.Principal{Name: s.Subscription}) }

// tenantUser stands for all push subscriptions of the tenant.
func (s *pushed) tenantUser() api.Principal {
	return api.Principal{Name: tenancy.Of(s.Subscription).Qualify("push subscriptions")}
}

// admittedPush is a message that has memory until release is called.
type admittedPush struct {
	*api.Delivery
	memory *server.Account
}

func (p admittedPush) release() { p.memory.Close() }

// admit takes memory for as many messages as fit, and returns the others to the subscription. idle says that the
// subscription has no push under way.
//
// Slow endpoints can keep the pool full. An idle subscription may then push one message from the spare pool. Waiting
// for the main pool instead would hold up the small messages of all tenants.
func (s *pushed) admit(ctx context.Context, got []api.Delivery, idle bool) (admitted []admittedPush) {
	share := s.share()
	for i, d := range got {
		memory, n := &server.Account{Budget: share}, pushBytes(share, &d)
		err := memory.Reserve(ctx, n, 0)
		if err != nil && idle && i == 0 {
			memory, err = s.takeSpare(ctx, n)
		}
		if err != nil {
			api.ReturnMessages(ctx, s.broker, s.QueueRef, got[i:])
			s.lacking = n
			break
		}
		admitted = append(admitted, admittedPush{&d, memory})
	}
	return admitted
}

func (s *pushed) takeSpare(ctx context.Context, n int64) (*server.Account, error) {
	if turn := s.turn; turn != nil && turn.Held() >= turn.Budget.Clamp(n) {
		s.turn = nil
		return turn, nil
	}
	if s.ended != nil {
		return s.reserveSpare(ctx, n, 0) // awaitRoom waits, without the message
	}
	return s.reserveSpare(ctx, n, spareWait)
}

func (s *pushed) reserveSpare(ctx context.Context, n int64, wait time.Duration) (*server.Account, error) {
	memory := &server.Account{Budget: s.spare.ShareOf(s.tenantUser())}
	if s.evicted.Load() {
		return memory, memory.ReserveAfterEviction(ctx, memory.Budget.Clamp(n), wait)
	}
	return memory, memory.Reserve(ctx, memory.Budget.Clamp(n), wait)
}

// awaitRoom waits until the message that last lacked memory is worth reading again. It may set turn.
func (s *pushed) awaitRoom(ctx context.Context) {
	n, share := s.lacking, s.share()
	s.lacking = 0
	if n == 0 {
		return
	}
	if len(s.slots) == 0 {
		s.turn, _ = s.reserveSpare(ctx, n, server.StallTimeout) // it is empty after an error
		return
	}
	for pause := pushPauseMin; len(s.slots) > 0 && ctx.Err() == nil; pause = min(2*pause, roomPauseMax) {
		select {
		case <-s.ended:
		case <-time.After(pause):
		case <-ctx.Done():
		}
		fits := share.TryAcquire(n)
		if fits {
			share.Release(n)
			return
		}
	}
}

type closerFunc func() error

func (f closerFunc) Close() error { return f() }

// push delivers a message. If the endpoint does not read it while others wait for its memory, the push is cancelled and
// the subscription pauses. An endpoint that has read the message has the whole acknowledgement deadline.
func (s *pushed) push(ctx context.Context, p admittedPush) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	size := int64(len(p.Value))
	keep := sync.OnceFunc(p.memory.Budget.Evict(closerFunc(func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.wait < evictedPause {
			s.wait = evictedPause
		} else {
			s.wait = pushPauseMax
		}
		s.evicted.Store(true)
		cancel()
		return nil
	}), server.TransferTime(size)))
	defer keep()
	s.deliver(whenWritten(ctx, func() {
		keep()
		s.evicted.Store(false)
		if size > pushOverheadBytes { // see dropBodyWhenWritten
			p.memory.Release(max(min(3*size, p.memory.Held()-pushOverheadBytes), 0))
		}
	}), p.Delivery)
}

// whenWritten returns the context for an HTTP request that calls f once, when the request has been written.
func whenWritten(ctx context.Context, f func()) context.Context {
	once := sync.OnceFunc(f)
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteRequest: func(info httptrace.WroteRequestInfo) {
		if info.Err == nil {
			once()
		}
	}})
}
