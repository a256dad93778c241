package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Behind a load balancer, a client settles and renews messages at other brokers than the one that sent them. Only the
// partition leaders see all of that, so a full Window polls them. The interval grows while polls free nothing.
const (
	pollMin, pollMax = 5 * time.Millisecond, 500 * time.Millisecond
	// pollPerMessage bounds the cost of polling for a large window.
	pollPerMessage = 10 * time.Microsecond
	pollTimeout    = time.Second
)

// LockReader is the broker's side of OpDescribeLocks.
type LockReader interface {
	// DescribeLocks returns when locks expire, by index in the request. The zero time means that the lock is gone.
	// A lock whose state is unknown is missing.
	DescribeLocks(context.Context, LocksRequest) (map[int]time.Time, error)
}

// OpDescribeLocks needs the same permissions as receiving from the subscription.
var OpDescribeLocks = ops.Declare(LockReader.DescribeLocks, &ops.Op{Name: "DescribeLocks",
	Resource: api.ResourceTopic, Permission: api.OpRead, Tenant: ops.InArg, Uncounted: true,
	Also: func(g ops.Guard) error { return g.Subscription(api.OpRead, g.Arg.(*LocksRequest).Subscription) }})

// LocksRequest names deliveries of one subscription.
type LocksRequest struct {
	api.QueueRef
	Tokens []api.MessageToken
}

// Target is the topic, for ACLs.
func (r LocksRequest) Target() string { return r.Queue }

// Translate implements tenancy.Translatable.
func (r *LocksRequest) Translate(t *tenancy.Translator) {
	t.Name(&r.Queue)
	t.Name(&r.Subscription)
}

// expiries returns when the lock of each message expires: as its leader says, or else as last known here.
func expiries(ctx context.Context, b api.Broker, queue api.QueueRef, messages []Unsettled) []time.Time {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	out := make([]time.Time, 0, len(messages))
	for part := range slices.Chunk(messages, settleMax) {
		req := LocksRequest{queue, make([]api.MessageToken, len(part))}
		for i, m := range part {
			req.Tokens[i] = m.Token
		}
		locks, _ := ops.Invoke(ctx, b, OpDescribeLocks, LockReader.DescribeLocks, req)
		for i, m := range part {
			until, known := locks[i]
			if !known {
				until = m.until
			}
			out = append(out, until)
		}
	}
	return out
}

// Unanswered returns the messages that the client has neither renewed nor settled, at any broker.
func Unanswered(ctx context.Context, b api.Broker, queue api.QueueRef, messages []Unsettled) (out []Unsettled) {
	for i, until := range expiries(ctx, b, queue, messages) {
		if m := messages[i]; !m.Renewed && until.Equal(m.until) {
			out = append(out, m)
		}
	}
	return out
}

// poll updates a full window from the leaders, if that is due.
func (w *Window[K]) poll(ctx context.Context, queue api.QueueRef) {
	if time.Now().Before(w.pollAt) {
		return
	}
	keys, messages := w.listIfFull()
	if len(keys) == 0 {
		return
	}
	if w.update(keys, messages, expiries(ctx, w.opts.Leaders, queue, messages)) {
		w.pollEvery = 0
	}
	w.pollEvery = max(min(w.pollEvery*5/4, pollMax), pollMin, time.Duration(len(keys))*pollPerMessage)
	w.pollAt = time.Now().Add(w.pollEvery)
}

func (w *Window[K]) listIfFull() (keys []K, messages []Unsettled) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.full() {
		for key, m := range w.messages {
			keys, messages = append(keys, key), append(messages, m)
		}
	}
	return keys, messages
}

func (w *Window[K]) update(keys []K, asked []Unsettled, until []time.Time) (freed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, key := range keys {
		switch m, ok := w.messages[key]; {
		case !ok || !m.until.Equal(asked[i].until): // this broker has newer information
		case until[i].IsZero():
			w.remove(key, m)
			freed = true
		case !until[i].Equal(m.until):
			m.until, m.Renewed = until[i], true
			w.messages[key] = m
		}
	}
	return freed
}
