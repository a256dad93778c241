package broker

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/load/pressure"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/records"
)

// newSubscriptionPool returns the pool for the state of queues and Pulsar cursors, or nil without a memory limit.
func (b *Broker) newSubscriptionPool() *queue.MemoryPool {
	return queue.NewMemoryPool(b.plan().Limit/8, b.log)
}

// exchangePressure has leaders heed the pools of their followers, under a memory limit.
func (b *Broker) exchangePressure(subscriptions *queue.MemoryPool) {
	if subscriptions == nil {
		return
	}
	levels := b.metrics.MemoryPressure()
	observe := func(name string, local, peer queue.Pressure) {
		levels.WithLabelValues(name, "local").Set(float64(local))
		levels.WithLabelValues(name, "peer").Set(float64(peer))
	}
	exchange := pressure.New(b.route, map[string]*queue.MemoryPool{
		queue.MemoryPoolName: subscriptions, records.ProducerPoolName: b.producerMemory.Pool(),
	}, observe)
	b.runWhenReady("memory pressure", exchange.Run)
}

func (b *Broker) unattendedPulsarState() []api.TopicPartition {
	return operationsOf[interface{ UnattendedState() []api.TopicPartition }](b).UnattendedState()
}

// subscriptionMemory is the sum over all replicas on this broker.
func (b *Broker) subscriptionMemory() pool.Usage {
	usage := pool.Usage{Name: queue.MemoryPoolName}
	usage.Add(b.queues.Memory())
	return usage
}
