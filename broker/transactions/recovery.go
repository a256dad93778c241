package transactions

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/partition"
)

// markFor returns txn.Config.Mark for a coordinator partition. While a recovery holds that partition, the coordinator
// writes no markers. It may have lost a commit that some participants have, so its timeout must not abort the others.
// The recovery ends those transactions in all participants, and then forgets them.
func (t *Transactions) markFor(p service.Partition) func(context.Context, []txn.Marker) error {
	h, isReplica := p.(*replicas.Replica)
	return func(ctx context.Context, markers []txn.Marker) error {
		if isReplica && t.route.Metadata.Latest().Recovering(h.Group) {
			return nil
		}
		return t.mark(ctx, markers)
	}
}

// An unknown producer ID is fatal for clients of KIP-890, whereas older ones ask for a new ID. So a producer that a
// recovery may have forgotten is told to abort, and the answer to its abort has a new ID. Its commit is still refused
// as unknown, because the transaction may have been committed.

// forgotten reports whether an error may be due to a recovery that has forgotten a producer.
func (t *Transactions) forgotten(err error, producer api.ProducerID) bool {
	if api.CodeOf(err) != api.CodeUnknownProducer {
		return false
	}
	r := t.route.Metadata.Latest().Recovery
	if r == nil {
		return false
	}
	// Metadata that has lost the first allocation from the cluster's range knows no ID as high as those in use.
	lostRange := r.EverForced && r.FirstProducerID < partition.FirstPortableProducerID
	return idempotent.Allocated(producer.ID) < r.FirstProducerID || lostRange
}

func errForgotten(ref api.TransactionRef) error {
	return api.Errorf(api.CodeTransactionAbortable,
		"transactional ID %q: the cluster was recovered from a lost quorum: abort the transaction", ref.TransactionalID)
}

func (t *Transactions) renew(ctx context.Context, ref api.TransactionRef) (api.ProducerID, error) {
	c, err := t.coordinator(ctx, ref.TransactionalID)
	if err != nil {
		return api.ProducerID{}, err
	}
	id, err := c.Renew(ctx, ref)
	return id, t.cfg.Coordinators.Error(err, ref.TransactionalID)
}
