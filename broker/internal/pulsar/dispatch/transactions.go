package dispatch

import (
	"cmp"
	"context"
	"errors"
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// An acknowledgement in a transaction takes these steps:
//
//  1. The leader takes a ticket for the transaction, and then adds the partition to it at the coordinator.
//  2. The acknowledgement becomes pending in memory, unless the ticket is void. The next write replicates it.
//  3. The coordinator's marker voids the ticket, and schedules the end of the transaction.
//  4. A write has all acknowledgements that were accepted before its ends were scheduled, and has the ends last. So an
//     acknowledgement is in the log before the end of its transaction, or not at all.
//  5. When the write is durable, the subscriptions follow it in memory, the ticket goes, and the marker is answered.

// voidPause is how long an acknowledgement waits for a void ticket to go.
const voidPause = 5 * time.Millisecond

var errVoid = errors.New("the ticket is void")

// ticket says that the coordinator knows of the partition. Until then, enlisted is open.
type ticket struct {
	epoch    int16
	enlisted chan struct{}
	number   uint64 // of the transaction
	err      error
	void     bool // participation.mu guards it
}

// ending is a marker that waits for the next write.
type ending struct {
	cursor.Transaction
	commit bool
	ticket *ticket // that it has voided, or nil
}

// participation is a leader's part in the transactions that acknowledge. No lock is taken while mu is held.
type participation struct {
	mu      sync.Mutex
	tickets map[int64]*ticket // by producer ID
	endings []ending
}

// take returns the producer's ticket. If it is new, the caller must enlist the partition.
func (p *participation) take(producer api.ProducerID) (t *ticket, isNew bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.tickets[producer.ID]; t != nil {
		return t, false
	}
	if p.tickets == nil {
		p.tickets = map[int64]*ticket{}
	}
	t = &ticket{epoch: producer.Epoch, enlisted: make(chan struct{})}
	p.tickets[producer.ID] = t
	return t, true
}

func (p *participation) drop(producer int64, t *ticket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.tickets[producer] == t {
		delete(p.tickets, producer)
	}
}

func (p *participation) valid(t *ticket) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !t.void
}

// void voids the producer's ticket, and returns it. It is nil if there is none.
func (p *participation) void(producer int64) *ticket {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.tickets[producer]
	if t != nil {
		t.void = true
	}
	return t
}

func (p *participation) schedule(endings ...ending) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endings = append(p.endings, endings...)
}

func (p *participation) takeEndings() (endings []ending) {
	p.mu.Lock()
	defer p.mu.Unlock()
	endings, p.endings = p.endings, nil
	return endings
}

// loadPending gives a new leader's subscriptions their pending acknowledgements.
func (l *leader) loadPending() {
	l.machine.EachPending(func(name string, t cursor.Transaction, p cursor.Pending) {
		if s := l.subscriptions[key{name: name}]; s != nil {
			s.pending.add(t, p)
		}
	})
}

// enlist returns a ticket that the coordinator has confirmed, or errVoid while an earlier ticket is in the way.
func (l *leader) enlist(ctx context.Context, ref api.TransactionRef) (*ticket, error) {
	t, isNew := l.participation.take(ref.Producer)
	if isNew {
		t.number, t.err = l.register(ctx, ref)
		if t.err != nil {
			l.participation.drop(ref.Producer.ID, t)
		}
		close(t.enlisted)
	}
	select {
	case <-t.enlisted:
	case <-ctx.Done():
		return nil, service.TimedOut(ctx)
	}
	switch {
	case isNew && t.err != nil:
		return nil, t.err
	case t.err != nil || !l.participation.valid(t):
		return nil, errVoid
	case t.epoch != ref.Producer.Epoch: // the ticket's transaction is open, so this one is not
		return nil, api.Errorf(api.CodeProducerFenced, "the transaction has ended")
	}
	return t, nil
}

func (l *leader) register(ctx context.Context, ref api.TransactionRef) (uint64, error) {
	h, err := l.service.route.LedHereNow(l.tp)
	if err != nil || h.Open() != l.log {
		return 0, errDeposed
	}
	return l.service.Enlist(ctx, ref, h)
}

// AckInTransaction implements pulsar.TransactionalConsumer.
func (c *consumer) AckInTransaction(
	ctx context.Context, t pulsar.Transaction, acks []pulsar.Ack, cumulative bool, done func(error),
) error {
	l := c.sub.leader
	if !c.sub.durable {
		return invalid("a non-durable subscription cannot acknowledge in a transaction")
	}
	ref, err := l.service.Identify(ctx, t)
	if err != nil {
		return err
	}
	entries, err := c.sub.locate(ctx, acks)
	if err != nil {
		return err
	}
	for {
		var granted *ticket
		if granted, err = l.enlist(ctx, ref); err == nil {
			err = c.prepare(granted, cursor.Transaction{Producer: ref.Producer.ID, Number: granted.number},
				entries, cursor.Pending{Cumulative: cumulative, Owner: ownerOf(t.User), SinceMs: time.Now().UnixMilli()})
		}
		switch {
		case err == nil:
			return l.afterFlush(done)
		case !errors.Is(err, errVoid):
			return l.service.Explain(ctx, t, err)
		case l.term.Over():
			return errDeposed
		case !wake.Pause(ctx, voidPause):
			return service.TimedOut(ctx)
		}
	}
}

func ownerOf(user pulsar.User) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(user))
	return h.Sum64()
}

// locate finds the offsets of the acknowledged entries, in the log for those that are not open. It takes the lock.
func (s *subscription) locate(ctx context.Context, acks []pulsar.Ack) (entries []entryAck, err error) {
	var w *window
	inOrder := func(a, b pulsar.Ack) int { return cmp.Compare(a.Entry, b.Entry) }
	for _, a := range slices.SortedFunc(slices.Values(acks), inOrder) {
		found := entryAck{ackSet: a.AckSet}
		s.locked(func() {
			if it, open := s.open.Get(pivot(a.Entry)); open {
				found.Range, found.dueMs = it.Range, it.due
			}
		})
		if found.To == 0 {
			if !w.covers(a.Entry) {
				if w, err = s.leader.read(ctx, a.Entry, 1); err != nil {
					return nil, err
				}
			}
			e := w.entryAt(a.Entry)
			if e == nil || e.ID != a.Entry {
				return nil, conflict(a.Entry, "not in the topic")
			}
			found.Range, found.dueMs = cursor.Range{From: e.ID, To: e.End()}, dueOf(e)
		}
		if found.To-found.From == 1 && partial(a.AckSet) {
			return nil, invalid("a transaction cannot acknowledge a part of an encrypted batch")
		}
		entries = append(entries, found)
	}
	return entries, nil
}

// prepare makes acknowledgements pending. p describes them, and lacks their offsets.
func (c *consumer) prepare(granted *ticket, t cursor.Transaction, acks []entryAck, p cursor.Pending) (err error) {
	s := c.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.closed {
		return pulsar.ErrClosed
	}
	if len(s.pending.unsaved) == 0 { // before the check of the ticket, so that the write of a later end finds it
		s.leader.markDirty(s)
	}
	if !s.leader.participation.valid(granted) {
		return errVoid
	}
	if p.Cumulative {
		p.Acked, err = s.claimCumulative(t, acks)
	} else {
		p.Acked, err = s.claimIndividual(acks)
	}
	if err != nil || len(p.Acked) == 0 {
		return err
	}
	if err := s.admitPending(p); err != nil {
		s.reportRefusal(err, true)
		return err
	}
	c.countPending(t, p.Acked)
	s.prepare(t, p)
	c.counters.LastAckedMs, s.counters.LastAckedMs = p.SinceMs, p.SinceMs
	return nil
}

// ResolveAcknowledgements applies a marker to the pending acknowledgements of a partition. If there are none it writes
// nothing, so the caller must confirm afterwards that this broker has been the leader throughout.
func (s *Service) ResolveAcknowledgements(ctx context.Context, h *replicas.Replica, m txn.Marker) error {
	q, ok := h.Service().(*queue.Service)
	if !ok {
		return errDeposed
	}
	c := q.Companion().(*companion)
	e := ending{Transaction: cursor.Transaction{Producer: m.ProducerID, Number: m.Number}, commit: m.Commit}
	if m.Number == 0 { // an operator's marker ends whichever transaction is open
		c.EachPrepared(func(producer int64, number uint64, _ time.Time) {
			if producer == m.ProducerID {
				e.Number = number
			}
		})
	}
	l := c.running()
	if l != nil {
		e.ticket = l.participation.void(m.ProducerID)
	}
	if e.ticket == nil {
		if prepared, err := c.HasPending(e.Transaction); err != nil || !prepared {
			return err
		}
	}
	if log := h.Open(); l == nil && log != nil {
		l = c.current(s, h, log)
	}
	if l == nil {
		return errDeposed
	}
	l.participation.schedule(e)
	return l.awaitFlush(ctx)
}

// running returns the term, and nil if no request has started one.
func (c *companion) running() *leader {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.terms == nil {
		return nil
	}
	l, _ := c.terms.Current()
	return l
}

// settle follows the write of endings, which is repeated if it has failed. It needs l.control.
func (l *leader) settle(endings []ending, written bool) {
	if len(endings) == 0 {
		return
	}
	if !written {
		l.participation.schedule(endings...)
		wake.Up(l.changed)
		return
	}
	for _, s := range l.subscriptions {
		s.locked(func() {
			for _, e := range endings {
				s.resolve(e.Transaction, e.commit)
			}
		})
	}
	for _, e := range endings {
		l.participation.drop(e.Producer, e.ticket)
	}
}

// checkResolved makes a switchover wait for the transactions that have acknowledged. It needs l.control.
func (l *leader) checkResolved() error {
	if _, all := l.machine.PendingSize(0); all > 0 {
		return api.Errorf(api.CodeConcurrentTransactions, "open transactions have acknowledged Pulsar messages")
	}
	return nil
}
