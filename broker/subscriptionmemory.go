package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
)

// newSubscriptionPool returns the pool for the state of queues and Pulsar cursors, or nil without a memory limit.
func (b *Broker) newSubscriptionPool() *queue.MemoryPool {
	return queue.NewMemoryPool(b.plan().Limit/8, b.log)
}

// subscriptionMemory is the sum over all replicas on this broker.
func (b *Broker) subscriptionMemory() pool.Usage {
	usage := pool.Usage{Name: queue.MemoryPoolName}
	usage.Add(b.queues.Memory())
	return usage
}

// appendAdmitted appends to a partition that this broker leads, unless its subscriptions have no memory for that.
func (b *Broker) appendAdmitted(ctx context.Context, h *replicas.Replica, r *partition.Replica, req api.AppendRequest,
	done func(partition.AppendResult, error)) {
	if err := b.queues.AdmitAppend(h, req.Batch); err != nil {
		go done(partition.AppendResult{}, err)
		return
	}
	b.transactions.Append(ctx, h, r, req, done)
}
