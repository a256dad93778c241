package producermodel

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Transactional is a transactional producer of librdkafka. After an abort, it begins a new epoch only if it was told
// of a gap, or that the partition does not know it.
type Transactional struct {
	*Producer

	client    transactionalLibrdkafka
	begin     int // the first value of the open transaction
	committed []int
	aborted   []abortedTransaction
}

type abortedTransaction struct {
	begin, end int
	cause      error
}

// NewTransactional returns a producer that has begun its first transaction.
func NewTransactional() *Transactional {
	t := new(Transactional)
	t.Producer = &Producer{Results: map[int]error{}, policy: &t.client}
	return t
}

// End commits the transaction, or aborts it after an error, and begins the next. No send may be pending.
func (t *Transactional) End() {
	if t.client.abortable == nil {
		for value := t.begin; value < t.sent; value++ {
			t.committed = append(t.committed, value)
		}
	} else {
		t.aborted = append(t.aborted, abortedTransaction{t.begin, t.sent, t.client.abortable})
	}
	t.begin, t.client.abortable = t.sent, nil
}

// Check verifies that a partition's log has each committed record once and in order. Only a transaction with one of
// the doomed values may have been aborted.
func (t *Transactional) Check(log, doomed []int) error {
	if t.fatal != nil {
		return fmt.Errorf("the producer has stopped: %w", t.fatal)
	}
	if t.begin < t.sent {
		return fmt.Errorf("the transaction from record %d does not end", t.begin)
	}
	for _, a := range t.aborted {
		if !slices.ContainsFunc(doomed, func(value int) bool { return a.begin <= value && value < a.end }) {
			return fmt.Errorf("the valid transaction from record %d is aborted: %w", a.begin, a.cause)
		}
	}
	visible := slices.DeleteFunc(slices.Clone(log), func(value int) bool { return !slices.Contains(t.committed, value) })
	if !slices.Equal(visible, t.committed) {
		return fmt.Errorf("the records %v are committed, and %v are stored", t.committed, visible)
	}
	return nil
}

// transactionalLibrdkafka follows rd_kafka_handle_Produce_error and rd_kafka_idemp_drain_epoch_bump0. After an
// abortable error it sends nothing more, and the numbers of the failed batches stay used.
type transactionalLibrdkafka struct {
	librdkafka
	abortable error
}

func (c *transactionalLibrdkafka) next(p *Producer, broker int) *batch {
	if c.abortable == nil {
		return c.librdkafka.next(p, broker)
	}
	if len(p.flights) == 0 {
		p.failAll(c.abortable)
	}
	return nil
}

func (c *transactionalLibrdkafka) handle(p *Producer, b *batch, err error) {
	switch {
	case err == kerr.OutOfOrderSequenceNumber && b.sequence > c.nextAck, err == kerr.UnknownProducerID:
		c.needsEpoch, c.abortable = true, cmp.Or(c.abortable, err)
	case err == nil, err == kerr.OutOfOrderSequenceNumber, kerr.IsRetriable(err):
		c.librdkafka.handle(p, b, err)
	default:
		c.abortable = cmp.Or(c.abortable, err)
		p.finish(b, err)
	}
}
