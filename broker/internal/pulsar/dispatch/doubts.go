package dispatch

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// A transaction is in doubt in a partition after a send with an unknown outcome, and can append nothing more there.
//
//  1. The leader remembers it until the coordinator has ended it and the partition has no open records of it. Any later
//     batch then needs the coordinator's consent, and does not get it.
//  2. Nothing is forgotten to make room. At the limit, the partition refuses all transactional sends. Only those in
//     flight, one for each producer, can exceed the limit.

const (
	// doubtsMax is the limit of a partition while its tenant is within its share of memory.
	doubtsMax = 1000
	// doubtBytes estimates the memory of one transaction in doubt, without its user's name.
	doubtBytes = 160
	// doubtPause is the time between two rounds of questions to the coordinators.
	doubtPause = time.Second
)

var errInDoubt = api.Errorf(api.CodeInvalidRequest,
	"an earlier send of the transaction has an unknown outcome: abort the transaction")

// doubts is the transactions that are in doubt in one term. charge is called with mu held.
type doubts struct {
	charge func(transactions, bytes int64)
	// arose asks for a goroutine that calls forget. It is sent to again only after forget has returned false.
	arose chan struct{}

	mu     sync.Mutex
	by     map[api.ProducerID]pulsar.Transaction
	closed bool
}

func sizeOfDoubt(t pulsar.Transaction) int64 { return doubtBytes + int64(len(t.User)) }

// admit returns why a transaction may not send, or nil.
func (d *doubts) admit(producer api.ProducerID, limit int) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, inDoubt := d.by[producer]; inDoubt {
		return errInDoubt
	}
	if len(d.by) >= limit {
		return api.Errorf(api.CodePolicyViolation, "%d transactions have a send with an unknown outcome in this "+
			"partition, and the limit is %d: abort the transaction, and try again when those have ended", len(d.by), limit)
	}
	return nil
}

func (d *doubts) add(producer api.ProducerID, t pulsar.Transaction) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.by[producer]; known || d.closed {
		return
	}
	if d.by == nil {
		d.by = map[api.ProducerID]pulsar.Transaction{}
		wake.Up(d.arose)
	}
	d.by[producer] = t
	d.charge(1, sizeOfDoubt(t))
}

func (d *doubts) list() map[api.ProducerID]pulsar.Transaction {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.by)
}

// forget removes transactions, and reports whether any are left.
func (d *doubts) forget(ended []api.ProducerID) (left bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, producer := range ended {
		if t, known := d.by[producer]; known {
			delete(d.by, producer)
			d.charge(-1, -sizeOfDoubt(t))
		}
	}
	if len(d.by) == 0 {
		d.by = nil
	}
	return d.by != nil
}

// close takes back all charges at the end of the term, after which nothing is appended.
func (d *doubts) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range d.by {
		d.charge(-1, -sizeOfDoubt(t))
	}
	d.by, d.closed = nil, true
}

func (l *leader) chargeDoubts(transactions, bytes int64) {
	l.account.Add(bytes)
	l.service.inDoubt.transactions.Add(transactions)
	l.service.inDoubt.bytes.Add(bytes)
}

// forgetEndedDoubts runs while any transaction is in doubt. It asks the coordinators, because a transaction whose only
// batch was lost may never write a marker here.
func (l *leader) forgetEndedDoubts() {
	ctx := l.term.Context()
	for left := true; left && wake.Pause(ctx, doubtPause); {
		var ended []api.ProducerID
		for producer, t := range l.doubts.list() {
			if ctx.Err() == nil && l.hasEnded(ctx, t) && !l.isOpen(producer) {
				ended = append(ended, producer)
			}
		}
		left = l.doubts.forget(ended)
	}
}

// hasEnded is false if the coordinator does not answer.
func (l *leader) hasEnded(ctx context.Context, t pulsar.Transaction) bool {
	ctx, cancel := context.WithTimeout(ctx, l.service.route.CallTimeout)
	defer cancel()
	_, err := l.service.CheckPulsarTransaction(ctx, t)
	code := api.CodeOf(err)
	return code == pulsar.CodeEnded || code == pulsar.CodeNoTransaction
}
