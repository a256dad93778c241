package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
)

// appendAdmitted is the step between package records and the replica, for every batch that is appended to a partition
// that this broker leads. It refuses the batch if the partition's subscriptions have no memory for it.
//
// Batches outside transactions also pass package transactions, which adds the checks of schemas and keys.
func (b *Broker) appendAdmitted(ctx context.Context, h *replicas.Replica, r *partition.Replica, req api.AppendRequest,
	done func(partition.AppendResult, error)) {
	if err := b.queues.AdmitAppend(h, req.Batch); err != nil {
		go done(partition.AppendResult{}, err)
		return
	}
	b.transactions.Append(ctx, h, r, req, done)
}
