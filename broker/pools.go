package broker

import (
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/preauth"
	"github.com/flotilla-log/flotilla/broker/records"
	"github.com/flotilla-log/flotilla/broker/service"
)

const quotaPool = "quota_buckets"

// watchPools gives the pools that clients share their metrics and warnings. It runs before the listeners accept.
func (b *Broker) watchPools(requests *server.Budget, unauthenticated *preauth.Limiter) {
	b.quotas.LogTo(b.log, quotaPool)
	pools := []func() pool.Usage{
		requests.Watch("requests", b.log), unauthenticated.Watch("unauthenticated", b.log),
		b.groupMemory, b.transactionMemory, b.subscriptionMemory, b.quotaMemory, b.catalogMemory,
		b.producerTables, b.coordinatorCommands,
		b.recentClientMemory, b.topicProducerMemory,
	}
	for _, s := range b.fronts {
		pools = append(pools, s.Watch()...)
	}
	if limit := b.plan().AllConnections; limit > 0 {
		pools = append(pools, server.ShareConnections(slices.Collect(maps.Values(b.fronts)), limit, b.memoryTotal, b.log))
	}
	b.metrics.LookAtPools(func() (all []pool.Usage) {
		for _, usage := range pools {
			all = append(all, usage())
		}
		return all
	})
	for _, p := range b.coordinatorPools() {
		b.metrics.LookAtRefusals(p.Usage().Name, p.Refusals)
	}
}

func (b *Broker) coordinatorPools() []*pool.Replicated {
	return []*pool.Replicated{b.groups.GroupPool(), b.transactions.TransactionPool()}
}

// coordinatorWarnings names the limits that have recently refused a group or a transactional ID. They are no problems
// of the cluster, because they must not stop the rolling restart that raises the limit.
func (b *Broker) coordinatorWarnings() (warnings []string) {
	for _, p := range b.coordinatorPools() {
		if reason := p.Refusal(); reason != "" {
			warnings = append(warnings, fmt.Sprintf("broker %d has refused requests because %s", b.cfg.ID, reason))
		}
	}
	return warnings
}

// groupMemory is the sum over all replicas on this broker, with the tombstones of those that lead.
func (b *Broker) groupMemory() pool.Usage {
	sum := b.groups.GroupPool().Usage()
	for _, c := range b.coordinators.All() {
		sum.Add(c.Groups.TombstoneMemory())
	}
	return sum
}

func (b *Broker) transactionMemory() pool.Usage { return b.transactions.TransactionPool().Usage() }

// coordinatorCommands is the sum over the coordinator partitions that this broker leads.
func (b *Broker) coordinatorCommands() pool.Usage {
	sum := pool.Usage{Name: service.QueuePoolName}
	for _, c := range b.coordinators.All() {
		sum.Add(c.Groups.Waiting())
		sum.Add(c.Transactions.Waiting())
	}
	return sum
}

// producerTables is the sum over all replicas on this broker.
func (b *Broker) producerTables() pool.Usage {
	usage := pool.Usage{Name: records.ProducerPoolName}
	usage.Add(b.producerMemory.Usage())
	return usage
}

func (b *Broker) quotaMemory() pool.Usage {
	used, limit := b.quotas.Memory()
	return pool.Usage{Name: quotaPool, Used: used, Limit: limit}
}

// catalogMemory reports no use until the metadata is open.
func (b *Broker) catalogMemory() pool.Usage {
	if n := b.nodeRef.Load(); n != nil {
		return n.Latest().Catalog.Usage()
	}
	return catalog.Catalog{}.Usage()
}
