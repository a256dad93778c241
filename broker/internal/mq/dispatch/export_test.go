package dispatch

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// EndAtFirstPart ends a consumer only at part 0, as happens when that part is the first to notice a lost broker.
func EndAtFirstPart(ctx context.Context, of mq.Consumer) error {
	c := of.(*consumer)
	c.cancel()
	return c.awaitEnd(ctx)
}

// WrapStore replaces the store of a consumer's queue, which must have its home at the consumer's broker and be idle.
func WrapStore(of mq.Consumer, wrap func(mq.Store) mq.Store) {
	p := of.(*consumer).p
	h := lookup(p.d, p.d.homes, p.queue.ID)
	h.do(func() { h.store = wrap(h.store) })
}
