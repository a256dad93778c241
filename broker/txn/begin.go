package txn

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Begin begins a transaction without participants, whose timeout runs from now. It is for transactional IDs that many
// clients use in turn. Unlike Init it fences nobody: it fails with CodeConcurrentTransactions if the ID has a
// transaction, or has ended one less than rest ago.
//
// The transaction must be ended with NextEpoch, so that the returned identity names no other transaction.
func (c *Coordinator) Begin(
	ctx context.Context, req api.InitTransactionsRequest, rest time.Duration,
) (who api.ProducerID, err error) {
	t, err := c.lead()
	if err != nil {
		return who, err
	}
	id := req.TransactionalID
	if _, taken := c.beginning.LoadOrStore(id, nil); taken {
		return who, errInUse(id)
	}
	defer c.beginning.Delete(id)
	var inUse, ready bool
	t.machine.view(id, func(p *producer) {
		if p != nil {
			inUse = p.open() || rest > 0 && !p.unused(c.now().Add(-rest).UnixMilli())
			ready = p.timeout() == req.Timeout
			who = api.ProducerID{ID: p.producerID, Epoch: p.epoch}
		}
	})
	if inUse {
		return api.ProducerID{}, errInUse(id)
	}
	if !ready || c.mustReplace(id, who.ID) {
		if who, err = c.Init(ctx, req); err != nil {
			return api.ProducerID{}, err
		}
	}
	if _, err := t.propose(ctx, &Register{ID: id, ProducerID: who.ID, Epoch: who.Epoch}); err != nil {
		return api.ProducerID{}, err
	}
	return who, nil
}

func errInUse(id string) error {
	return api.Errorf(api.CodeConcurrentTransactions, "transactional ID %q is in use", id)
}

// AwaitMarkers waits until the markers of an ID's last decision are written, or for atMost.
func (c *Coordinator) AwaitMarkers(ctx context.Context, id string, atMost time.Duration) {
	if t, err := c.lead(); err == nil {
		t.await(ctx, id, atMost, isWritten)
	}
}
