package broker

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/batching"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// appendAdmitted is the step between package records and the replica, for every batch that is appended to a partition
// that this broker leads. It refuses the batch if the partition's subscriptions have no memory for it.
//
// Batches outside transactions also pass package transactions, which adds the checks of schemas and keys.
func (b *Broker) appendAdmitted(ctx context.Context, h *replicas.Replica, r *partition.Replica, req api.AppendRequest,
	done func(partition.AppendResult, error)) {
	err := checkSchedulerAppend(h, &req)
	if err == nil {
		err = b.queues.AdmitAppend(h, req.Batch)
	}
	if err != nil {
		go done(partition.AppendResult{}, err)
		return
	}
	b.transactions.Append(ctx, h, r, req, done)
}

// checkSchedulerAppend keeps a client's transaction out of a queue of delayed messages. No later message could become
// due while that transaction is open. The broker's own commits set SkipValidation, and do not wait for a client.
func checkSchedulerAppend(h *replicas.Replica, req *api.AppendRequest) error {
	ofClient := req.DerivedTransactionalID != "" || req.TransactionalID != "" && !req.SkipValidation
	if !ofClient {
		return nil
	}
	if q, ok := h.Service().(*queue.Service); ok && q.Schedules() {
		return api.Errorf(api.CodePolicyViolation, "topic %q holds delayed messages, and takes no transactions", h.TP.Topic)
	}
	return nil
}

// batchingPolicy returns nil if adaptive batching is turned off.
func (b *Broker) batchingPolicy() *batching.Policy {
	if b.cfg.NoAdaptiveBatching {
		return nil
	}
	paused := func(d time.Duration) { b.metrics.BatchingPauses.Add(d.Seconds()) }
	return &batching.Policy{Load: new(batching.CPU).Load, Paused: paused}
}

// mayPrioritize is transport.Config.MayPrioritize.
func (b *Broker) mayPrioritize() bool {
	n := b.nodeRef.Load()
	return n != nil && n.Level() >= feature.PriorityConnections
}
