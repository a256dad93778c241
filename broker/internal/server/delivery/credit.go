package delivery

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Credit is a consumer's flow control: *Grants or *Window.
type Credit interface {
	// Spend accounts for messages that are sent to the client.
	Spend(messages []api.Delivery)
	// refund reverts Spend.
	refund(messages []api.Delivery)
	// limit reduces a request to the credit. If there is none, limit waits for a change and returns false.
	limit(ctx context.Context, req *api.ReceiveRequest) bool
}

// grantsMax keeps sums of credit far from overflowing.
const grantsMax = 1 << 20

// Grants is credit that the client gives explicitly, in messages. Settling a message does not restore it. Grants is
// safe for concurrent use.
type Grants struct {
	mu      sync.Mutex
	left    int
	granted signal
}

// NewGrants returns Grants without credit.
func NewGrants() *Grants { return &Grants{granted: make(signal, 1)} }

// Grant allows n more messages, up to 2^20 in total. A negative n is ignored.
func (g *Grants) Grant(n int) {
	g.add(min(max(n, 0), grantsMax))
	g.granted.raise()
}

// Spend implements Credit.
func (g *Grants) Spend(messages []api.Delivery) { g.add(-len(messages)) }

func (g *Grants) refund(messages []api.Delivery) { g.add(len(messages)) }

func (g *Grants) add(n int) (left int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.left = min(g.left+n, grantsMax)
	return g.left
}

func (g *Grants) limit(ctx context.Context, req *api.ReceiveRequest) bool {
	left := g.add(0)
	if left <= 0 {
		wait(ctx, nil, g.granted)
		return false
	}
	req.Max = min(req.Max, left)
	return true
}

// signal wakes one waiter. Its capacity is 1.
type signal chan struct{}

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait waits for a timer or a signal, either of which may be nil. It returns false if ctx is done.
func wait(ctx context.Context, timer <-chan time.Time, s signal) bool {
	select {
	case <-timer:
	case <-s:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
