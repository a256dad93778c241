package dispatch

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// WaitingStore lets a test wrap a durable store.
type WaitingStore = waitingStore

// EndAtFirstPart ends a consumer only at part 0, as happens when that part is the first to notice a lost broker.
func EndAtFirstPart(ctx context.Context, of mq.Consumer) error {
	c := of.(*consumer)
	c.cancel()
	return c.awaitEnd(ctx)
}

// WrapStores applies wrap to the stores that a consumer's broker opens from now on. None may be opening.
func WrapStores(of mq.Consumer, wrap func(mq.Store) mq.Store) {
	d := of.(*consumer).p.d
	d.mu.Lock()
	defer d.mu.Unlock()
	open := d.cfg.Open
	d.cfg.Open = func(ctx context.Context, q *mq.Queue) (mq.Store, error) {
		store, err := open(ctx, q)
		if err != nil {
			return nil, err
		}
		return wrap(store), nil
	}
}

// HasJoiner reports whether a consumer waits for its admission to a part of a queue. The other consumer must be at the
// broker of that part's home.
func HasJoiner(other mq.Consumer, part int32) (waits bool) {
	p := other.(*consumer).p
	h := lookup(p.d, p.d.homes, p.queue.Part(part).ID)
	h.do(func() { waits = len(h.joiners) > 0 })
	return waits
}
