package dispatch

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
)

const (
	// flushDelay is how long acknowledgements collect if nobody waits for them.
	flushDelay = 50 * time.Millisecond
	// waitersMax bounds the receipts that wait for one write.
	waitersMax = 1 << 18
)

var errDeposed = api.Errorf(api.CodeNotLeader, "this broker no longer leads the partition")

// leader is one term of a partition. Its subscriptions are ahead of the machine by their unsaved acknowledgements.
type leader struct {
	service *Service
	term    *service.Term
	tp      api.TopicPartition
	ledger  pulsar.Ledger
	log     *partition.Replica
	machine *cursor.Machine
	account *queue.Account
	elected time.Time

	changed, awaited chan struct{} // wake the writer

	producers sync.Map // *producer -> func() that closes the producer
	// The listener keeps what ProducerState has returned for the whole term. A mirror outdates that, so the term is then
	// replaced when the partition is writable again.
	producersRead, producersStale atomic.Bool

	// control is held during each write of cursors, so that no acknowledgement from before a seek is written after it.
	// It is a channel because simulated time stands still while a goroutine waits for a mutex.
	control       chan struct{}
	subscriptions map[key]*subscription

	policy policyState

	failedAcks rate.Sometimes // limits the warnings of reportRefusal

	participation participation
	sequences     sequences
	doubts        doubts

	mu      sync.Mutex
	dirty   []*subscription
	waiters []func(error)
	ended   bool
}

func newLeader(
	s *Service, t *service.Term, tp api.TopicPartition, ledger pulsar.Ledger, log *partition.Replica, c *companion,
) *leader {
	l := &leader{service: s, term: t, tp: tp, ledger: ledger, log: log, machine: c.Machine, account: c.account,
		elected: c.elected, subscriptions: map[key]*subscription{}, changed: make(chan struct{}, 1),
		awaited: make(chan struct{}, 1), control: make(chan struct{}, 1),
		failedAcks: rate.Sometimes{Interval: time.Minute}}
	l.policy.lock, l.policy.loadedAt = make(chan struct{}, 1), log.Offsets().Stable
	l.doubts.charge, l.doubts.arose = l.chargeDoubts, make(chan struct{}, 1)
	for name, c := range l.machine.Cursors() {
		l.subscriptions[key{name: name}] = newSubscription(l, name, true, c)
	}
	l.loadPending()
	t.Go(l.write)
	return l
}

func (l *leader) Done() <-chan struct{} { return l.term.Context().Done() }

func (l *leader) Ledger() pulsar.Ledger { return l.ledger }

// checkLedger refuses a request whose positions belong to another topic of the same name.
func (l *leader) checkLedger(expected pulsar.Ledger) error {
	if expected != 0 && expected != l.ledger {
		return api.Errorf(api.CodeLeaderNotAvailable, "the topic was recreated during the request")
	}
	return nil
}

func (l *leader) ProducerState() []byte {
	l.producersRead.Store(true)
	if l.log.ReadOnly() {
		l.producersStale.Store(true)
	}
	return l.machine.Producers()
}

func (l *leader) SaveProducerState(ctx context.Context, state []byte) error {
	if len(state) > producersBytesMax {
		return invalid("the producers' state of %d bytes exceeds the limit of %d", len(state), producersBytesMax)
	}
	if l.log.ReadOnly() || l.producersStale.Load() {
		return api.Errorf(api.CodePolicyViolation, "the topic is read-only: it is a mirror or is being switched over")
	}
	return l.propose(ctx, cursor.Event{Kind: cursor.SetProducers, Cursor: cursor.Cursor{Data: state}})
}

// coded gives an error its code, and removes the tenant's prefix: a consumer's errors pass no interceptor.
func (l *leader) coded(err error) error {
	if err == nil {
		return nil
	}
	if l.term.Over() {
		return errDeposed
	}
	err = l.service.route.Error(err, &l.tp)
	return api.Errorf(api.CodeOf(err), "%s", strings.ReplaceAll(err.Error(), l.tp.Topic, tenancy.Local(l.tp.Topic)))
}

func (l *leader) confirm(ctx context.Context) error {
	return l.coded(l.service.route.Confirm(ctx, l.log, l.term.Number()))
}

func (l *leader) propose(ctx context.Context, events ...cursor.Event) error {
	if l.term.Over() {
		return errDeposed
	}
	result, err := l.log.Propose(ctx, cursor.Encode(events...))
	if err == nil {
		err, _ = result.(error)
	}
	return l.coded(err)
}

// store replicates a change of a durable subscription. It has no timeout, so a failure means that the change was
// refused or that the term is over. Memory and log cannot disagree afterwards.
func (l *leader) store(s *subscription, kind cursor.Kind, c cursor.Cursor) error {
	if !s.durable {
		return nil
	}
	return l.propose(l.term.Context(), cursor.Event{Kind: kind, Name: s.name, Cursor: c})
}

func (l *leader) markDirty(s *subscription) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dirty = append(l.dirty, s)
	wake.Up(l.changed)
}

// afterFlush has done called when the acknowledgements so far are stored, unless it returns an error.
func (l *leader) afterFlush(done func(error)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.ended:
		return errDeposed
	case len(l.waiters) >= waitersMax:
		return api.Errorf(api.CodeThrottled, "%d acknowledgements wait for their receipts", waitersMax)
	}
	l.waiters = append(l.waiters, done)
	wake.Up(l.awaited)
	return nil
}

func (l *leader) takeWaiters(last bool) (waiters []func(error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	waiters, l.waiters, l.ended = l.waiters, nil, last
	return waiters
}

func (l *leader) takeDirty() (dirty []*subscription) {
	l.mu.Lock()
	defer l.mu.Unlock()
	dirty, l.dirty = l.dirty, nil
	return dirty
}

// write replicates acknowledgements until the term ends.
func (l *leader) write() {
	defer l.end()
	var due <-chan time.Time
	for {
		select {
		case <-l.Done():
			return
		case <-l.changed:
			if due == nil {
				due = time.After(flushDelay)
			}
			continue
		case <-l.doubts.arose: // only a goroutine of the term may start another one without l.control
			l.term.Go(l.forgetEndedDoubts)
			continue
		case <-due:
		case <-l.awaited:
		}
		due = nil
		waiters := l.takeWaiters(false)
		err := l.controlled(l.flush)
		for _, done := range waiters {
			done(err)
		}
	}
}

// controlled calls f with l.control, unless the term is over.
func (l *leader) controlled(f func() error) error {
	l.control <- struct{}{}
	defer func() { <-l.control }()
	if l.term.Over() {
		return errDeposed
	}
	return f()
}

// flush writes all unsaved acknowledgements, and keeps them for a retry if that fails. It needs l.control.
func (l *leader) flush() error {
	var events []cursor.Event
	endings := l.participation.takeEndings() // first, so that the write has all acknowledgements that precede them
	for _, s := range l.takeDirty() {
		s.locked(func() { events = append(events, s.takeUnsaved()...) })
	}
	unsaved := events
	for _, e := range endings {
		events = append(events, cursor.ResolveEvent(e.Transaction, e.commit))
	}
	if len(events) == 0 {
		return nil
	}
	err := l.propose(l.term.Context(), events...)
	l.settle(endings, err == nil)
	if err != nil {
		for _, e := range unsaved {
			s := l.subscriptions[key{name: e.Name}]
			s.locked(func() { s.saveAgain(e) })
		}
	}
	return err
}

// end closes all consumers. Waiting for l.control also ensures that no dispatcher starts after the term has stopped.
func (l *leader) end() {
	l.doubts.close()
	for _, done := range l.takeWaiters(true) {
		done(errDeposed)
	}
	l.control <- struct{}{}
	defer func() { <-l.control }()
	for _, s := range l.subscriptions {
		s.locked(s.closeAll)
	}
}
