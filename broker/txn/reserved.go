package txn

import (
	"context"
	"math"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A transactional ID that only brokers use gets a producer ID that no client may use.

func (c *Coordinator) reserved(id string) bool { return c.cfg.Reserved != nil && c.cfg.Reserved(id) }

// newProducerID allocates a producer ID for a transactional ID.
func (c *Coordinator) newProducerID(ctx context.Context, id string) (int64, error) {
	producerID, err := c.cfg.NewProducerID(ctx)
	if err == nil && c.reserved(id) {
		producerID = idempotent.OwnID(producerID)
	}
	return producerID, err
}

// mustReplace reports whether an earlier release has given a reserved transactional ID a producer ID that clients can
// use, and the cluster's feature level allows to replace it.
func (c *Coordinator) mustReplace(id string, producerID int64) bool {
	if idempotent.IsOwn(producerID) || !c.reserved(id) {
		return false
	}
	return c.cfg.Level != nil && c.cfg.Level() >= feature.TransactionShares
}

// replace gives a transactional ID a new producer ID. The same Init has just succeeded, so no transaction is open.
func (t *term) replace(ctx context.Context, e *Init) (api.ProducerID, error) {
	if _, err := t.propose(ctx, &ForgetID{ID: e.ID, Before: math.MaxInt64}); err != nil {
		return api.ProducerID{}, err
	}
	res, err := t.propose(ctx, e)
	return api.ProducerID{ID: res.ProducerID, Epoch: res.Epoch}, err
}
