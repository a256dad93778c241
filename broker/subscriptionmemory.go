package broker

import (
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/queue"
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
