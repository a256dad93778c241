// Package volatile keeps the messages of a queue in the memory of one broker. An idle queue has no goroutine.
package volatile

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// Config is what a Store needs. All of it is required.
type Config struct {
	Budget      *Budget
	DeadLetters mq.DeadLetters
	// Go starts the goroutine that routes dead letters. That goroutine ends with Context.
	Go      func(func())
	Context context.Context
	// Due is called, without a lock held, after delayed messages have become ready.
	Due func()
	// OverBudget is called, with the lock held, for each message that the Budget has no room for.
	OverBudget func()
}

// Store is an mq.Store. Only a Take that waits can block.
type Store struct {
	cfg   Config
	done  chan struct{}
	meter rate.Meter

	mu         sync.Mutex
	queue      *mq.Queue
	closed     bool
	next       int64 // offset
	ready      entries
	readyBytes int64   // of bodies
	timed      entries // delayed messages, and ready ones that expire
	delayed    int64   // how many of those are delayed
	locked     map[int64]*entry
	held       int64         // bytes of the budget
	arrived    chan struct{} // not nil while a Take waits
	timer      *time.Timer
	timerAt    time.Time // zero if the timer is not set
	dead       []death   // a goroutine runs while there are any
}

var _ mq.Store = (*Store)(nil)

// New returns an empty Store, which is to be closed.
func New(q *mq.Queue, cfg Config) *Store {
	return &Store{
		cfg: cfg, queue: q, done: make(chan struct{}), timed: entries{order: byDeadline}, locked: map[int64]*entry{},
	}
}

// Add stores a message. wanted says that a consumer has credit. If the message is then the next to deliver, Add
// returns it locked, even if its TTL is 0. Otherwise the Delivery has no Message.
func (s *Store) Add(a mq.Arrival, wanted bool) (mq.Delivery, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return mq.Delivery{}, s.errClosed()
	}
	now := s.advance()
	e := &entry{message: a.Message, size: a.Message.Size()}
	s.countArrival(e)
	if !s.cfg.Budget.reserve(s.held, e.cost(), keyOf(e.message.Body)) {
		s.cfg.OverBudget()
		return mq.Delivery{}, mq.Refuse(mq.Full, "queue '%s' has reached its memory limit", s.queue.Name.Name)
	}
	s.held += e.cost()
	if j := a.Message.JMS; j != nil {
		a.Delay, wanted = max(a.Delay, until(j.Due, now)), wanted && (j.Expires <= 0 || j.Expires > now.UnixMilli())
	}
	switch {
	case a.Delay > 0:
		e.offset, e.delayed, e.deadline = s.nextOffset(), true, now.Add(a.Delay)
		s.delayed++
		s.schedule(e)
	case !s.admit(e, now):
		return mq.Delivery{}, mq.Refuse(mq.Full, "queue '%s' has reached its length limit", s.queue.Name.Name)
	case wanted && s.ready.Len() == 0:
		return s.lock(e), nil
	default:
		s.makeReady(e, now)
		s.trim()
	}
	return mq.Delivery{}, nil
}

func (s *Store) errClosed() error {
	return mq.Refuse(mq.NotFound, "no queue '%s' in vhost '%s'", s.queue.Name.Name, s.queue.Name.VHost)
}

func (s *Store) nextOffset() int64 {
	s.next++
	return s.next
}

// admit gives a message its position and expiry, or discards it if the queue rejects it.
func (s *Store) admit(e *entry, now time.Time) bool {
	settings := &s.queue.Settings
	if settings.Overflow != mq.DropHead && s.exceeds(1, len(e.message.Body)) {
		if settings.Overflow == mq.RejectPublishDeadLetter {
			s.deadLetter(e, mq.MaxLength)
		} else {
			s.free(e)
		}
		return false
	}
	e.offset, e.priority = s.nextOffset(), min(e.message.QueuePriority(), settings.MaxPriority)
	e.delayed, e.deadline = false, expiry(e.message, settings.MessageTTL, now)
	return true
}

// exceeds reports whether the queue would be over a length limit with more messages and bytes.
func (s *Store) exceeds(messages, bytes int) bool {
	settings := &s.queue.Settings
	return settings.MaxLength >= 0 && int64(s.ready.Len()+messages) > settings.MaxLength ||
		settings.MaxBytes >= 0 && s.readyBytes+int64(bytes) > settings.MaxBytes
}

func (s *Store) trim() {
	for s.queue.Settings.Overflow == mq.DropHead && s.exceeds(0, 0) {
		s.deadLetter(s.removeReady(s.ready.first()), mq.MaxLength)
	}
}

func (s *Store) makeReady(e *entry, now time.Time) {
	if !e.deadline.IsZero() {
		if !e.deadline.After(now) {
			s.deadLetter(e, mq.Expired)
			return
		}
		s.schedule(e)
	}
	s.ready.add(e)
	s.readyBytes += int64(len(e.message.Body))
	if s.arrived != nil {
		close(s.arrived)
		s.arrived = nil
	}
}

func (s *Store) removeReady(e *entry) *entry {
	s.ready.remove(e)
	s.readyBytes -= int64(len(e.message.Body))
	if !e.deadline.IsZero() {
		s.timed.remove(e)
	}
	return e
}

func (s *Store) lock(e *entry) mq.Delivery {
	e.turn++
	e.count++
	s.locked[e.offset] = e
	return mq.Delivery{Token: mq.Token{Offset: e.offset, Turn: e.turn}, Message: e.message, Count: e.count, Size: e.size}
}

func (s *Store) free(e *entry) {
	s.held -= e.cost()
	s.cfg.Budget.release(e.cost(), keyOf(e.message.Body))
}

// Take implements mq.Store. The first message may exceed maxBytes.
func (s *Store) Take(ctx context.Context, limit, maxBytes int, wait bool) ([]mq.Delivery, error) {
	return s.Select(ctx, nil, limit, maxBytes, wait)
}

// Select implements mq.Store.
func (s *Store) Select(ctx context.Context, p mq.Picker, limit, maxBytes int, wait bool) ([]mq.Delivery, error) {
	for {
		taken, arrived, err := s.take(p, limit, maxBytes, wait)
		if arrived == nil {
			return taken, err
		}
		select {
		case <-arrived:
		case <-s.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (s *Store) take(
	p mq.Picker, limit, maxBytes int, wait bool,
) (taken []mq.Delivery, arrived <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, nil, s.errClosed()
	}
	s.advance()
	if p != nil {
		taken = s.pick(p, limit, maxBytes)
	}
	for p == nil && len(taken) < limit && s.ready.Len() > 0 {
		e := s.ready.first()
		if maxBytes -= e.size; maxBytes < 0 && len(taken) > 0 {
			break
		}
		taken = append(taken, s.lock(s.removeReady(e)))
	}
	if len(taken) > 0 || !wait {
		return taken, nil, nil
	}
	if s.arrived == nil {
		s.arrived = make(chan struct{})
	}
	return nil, s.arrived, nil
}

// Settle implements mq.Store. It never fails, and does not wait for dead letters to be routed.
func (s *Store) Settle(_ context.Context, verb mq.Verb, tokens []mq.Token) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, limit := s.advance(), s.queue.Settings.DeliveryLimit
	for _, t := range tokens {
		e := s.locked[t.Offset]
		if e == nil || e.turn != t.Turn {
			continue
		}
		delete(s.locked, t.Offset)
		switch {
		case verb == mq.Ack:
			s.free(e)
		case verb == mq.Reject:
			s.deadLetter(e, mq.Rejected)
		case verb == mq.Return:
			e.count--
			s.makeReady(e, now)
		case limit >= 0 && int64(e.count) > limit:
			s.deadLetter(e, mq.DeliveryLimit)
		default:
			s.makeReady(e, now)
		}
	}
	s.trim()
	return nil
}

// Inherited implements mq.Store. A volatile queue has had no other home.
func (s *Store) Inherited() []mq.Token { return nil }

// Purge implements mq.Store. Delayed messages stay.
func (s *Store) Purge(context.Context) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	return s.purge(), nil
}

func (s *Store) purge() (count int64) {
	for ; s.ready.Len() > 0; count++ {
		s.free(s.removeReady(s.ready.list[s.ready.Len()-1]))
	}
	return count
}

// Counts implements mq.Store. Dead letters do not count, because they outlive the queue.
func (s *Store) Counts(context.Context) (mq.Counts, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	return mq.Counts{Ready: int64(s.ready.Len()), Locked: int64(len(s.locked)), Delayed: s.delayed}, nil
}

// Empty implements mq.Store.
func (s *Store) Empty() bool {
	counts, _ := s.Counts(s.cfg.Context)
	return counts.Ready == 0
}

// Update implements mq.Store. Messages keep the expiry that they got on arrival.
func (s *Store) Update(q *mq.Queue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	s.queue = q
	s.trim()
}

// Done implements mq.Store.
func (s *Store) Done() <-chan struct{} { return s.done }

// Close drops all messages, except dead letters that are still to be routed.
func (s *Store) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	close(s.done)
	s.purge()
	for _, e := range s.timed.list {
		s.free(e)
	}
	for _, e := range s.locked {
		s.free(e)
	}
	s.timed.list, s.locked = nil, nil
	if s.timer != nil {
		s.timer.Stop()
	}
}
