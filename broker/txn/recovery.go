package txn

import (
	"context"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Latest is the latest transaction of a producer, as its coordinator knows it.
type Latest struct {
	TransactionalID string
	ProducerID      int64
	Number          uint64
	State           State
}

// LatestOf returns the latest transactions of those of the producers that have a transactional ID here.
func (c *Coordinator) LatestOf(producers map[int64]bool) ([]Latest, error) {
	return c.latest(func(p *producer) bool { return producers[p.producerID] })
}

// OpenWith returns the transactions that are not complete, and have a participant that passes a test. One without
// participants is tested with the zero Participant.
func (c *Coordinator) OpenWith(test func(Participant) bool) ([]Latest, error) {
	return c.latest(func(p *producer) bool {
		if p.open() && len(p.participants) == 0 {
			return test(Participant{})
		}
		return slices.ContainsFunc(p.participants, test)
	})
}

func (c *Coordinator) latest(selects func(*producer) bool) (out []Latest, _ error) {
	t, err := c.lead()
	if err != nil {
		return nil, err
	}
	t.machine.each(func(p *producer) {
		if selects(p) {
			out = append(out, Latest{p.id, p.producerID, p.number, p.state})
		}
	})
	return out, nil
}

// AbortIfOngoing decides to abort a transaction unless it is decided already. It does not wait for the markers.
func (c *Coordinator) AbortIfOngoing(ctx context.Context, l Latest) (aborted bool, _ error) {
	t, err := c.lead()
	if err != nil {
		return false, err
	}
	res, err := t.propose(ctx, &Abort{ID: l.TransactionalID, Number: l.Number})
	return err == nil && !res.TooLate, err
}

// ForgetAll forgets all transactional IDs, so that their producers get new producer IDs. It is for a coordinator that
// has lost the end of its log, and so may know lower epochs than producers and partitions do. It fails with
// CodeConcurrentTransactions while a transaction is not complete.
func (c *Coordinator) ForgetAll(ctx context.Context) error {
	t, err := c.lead()
	if err != nil {
		return err
	}
	if _, err := t.propose(ctx, &Forget{Before: math.MaxInt64}); err != nil {
		return err
	}
	left, err := c.latest(func(*producer) bool { return true })
	if len(left) > 0 {
		return api.Errorf(api.CodeConcurrentTransactions, "%s: %d transactions are being ended",
			c.cfg.Partition.Name(), len(left))
	}
	return err
}

// Renew is Init for a producer whose transactional ID ForgetAll has forgotten. The producer's timeout is unknown, so it
// gets the longest. CodeProducerFenced if another producer has taken the ID since.
func (c *Coordinator) Renew(ctx context.Context, ref api.TransactionRef) (api.ProducerID, error) {
	return c.Init(ctx, api.InitTransactionsRequest{TransactionalID: ref.TransactionalID, Producer: &ref.Producer,
		Timeout: c.settings.TimeoutMax})
}
