package txn

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// List describes all transactional IDs, in order.
func (c *Coordinator) List() ([]api.TransactionDescription, error) {
	t, err := c.lead()
	if err != nil {
		return nil, err
	}
	var out []api.TransactionDescription
	t.machine.each(func(p *producer) { out = append(out, p.describe()) })
	return out, nil
}

// Describe describes one. CodeUnknownTransactionalID.
func (c *Coordinator) Describe(id string) (d api.TransactionDescription, err error) {
	t, err := c.lead()
	if err != nil {
		return d, err
	}
	t.machine.view(id, func(p *producer) {
		if p == nil {
			err = api.Errorf(api.CodeUnknownTransactionalID, "there is no transactional ID %q", id)
			return
		}
		d = p.describe()
	})
	return d, err
}

func (p *producer) describe() api.TransactionDescription {
	d := api.TransactionDescription{
		TransactionalID: p.id, State: p.state.String(), Producer: api.ProducerID{ID: p.producerID, Epoch: p.epoch},
		Timeout: p.timeout(),
	}
	if p.open() {
		d.Began = time.UnixMilli(p.began)
	}
	for _, x := range p.participants {
		d.Partitions = append(d.Partitions, x.TopicPartition)
	}
	return d
}

// Abort ends the transaction that is open, and fences its producer. When it returns that is decided.
// CodeInvalidTransactionState if none is open.
func (c *Coordinator) Abort(ctx context.Context, id string) error {
	d, err := c.Describe(id)
	if err != nil {
		return err
	}
	t, err := c.lead()
	if err != nil {
		return err
	}
	number := uint64(0)
	t.machine.view(id, func(p *producer) {
		if p != nil && p.state == Ongoing {
			number = p.number
		}
	})
	if number == 0 {
		return api.Errorf(api.CodeInvalidTransactionState, "transactional ID %q has no open transaction (%s)", id, d.State)
	}
	res, err := t.propose(ctx, &Abort{ID: id, Number: number})
	if err != nil {
		return err
	}
	if res.TooLate {
		return api.Errorf(api.CodeInvalidTransactionState,
			"transactional ID %q: its transaction has ended meanwhile, and may be committed", id)
	}
	t.await(ctx, id, patience, isOver)
	return nil
}

// Question is about a transaction that a partition has open.
type Question struct {
	Participant
	ProducerID int64
	Number     uint64
}

// Running says of each transaction whether a producer here has it open, or is having its markers written.
func (c *Coordinator) Running(questions []Question) ([]bool, error) {
	t, err := c.lead()
	if err != nil {
		return nil, err
	}
	byProducer := map[int64][]int{}
	for i, q := range questions {
		byProducer[q.ProducerID] = append(byProducer[q.ProducerID], i)
	}
	running := make([]bool, len(questions))
	t.machine.each(func(p *producer) {
		for _, i := range byProducer[p.producerID] {
			running[i] = p.open() && p.number == questions[i].Number && p.hasUnderAnyName(questions[i].Participant)
		}
	})
	return running, nil
}

// hasUnderAnyName also finds a partition whose topic was deleted during the transaction, and is kept as an
// api.RetainedTopic.
func (p *producer) hasUnderAnyName(x Participant) bool {
	original := x
	original.Topic = api.OriginalTopic(x.Topic)
	return p.has(x) || p.has(original)
}
