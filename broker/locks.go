package broker

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/server/delivery"
)

var _ delivery.LockReader = (*Broker)(nil)

// DescribeLocks tells front ends which deliveries still hold their locks.
func (b *Broker) DescribeLocks(ctx context.Context, req delivery.LocksRequest) (map[int]time.Time, error) {
	return b.queues.Locks(ctx, req.QueueRef, req.Tokens)
}
