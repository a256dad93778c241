package publish

import (
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/linger"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// batchBytes bounds a batch of several messages.
	batchBytes = 512 << 10
	// attemptTimeout bounds one attempt to store a batch, and patience all of them.
	attemptTimeout, patience = 10 * time.Second, time.Minute
	// idleTime is how long the goroutine of an empty outbox stays.
	idleTime = time.Second
	// sweepMin is the least number of new outboxes, or inboxes, between two searches for unused ones.
	sweepMin = 64
)

// receipt combines the outcomes of a message's copies.
type receipt struct {
	publisher mq.Publisher // may be nil
	holder    *mq.Holder   // may be nil
	confirms  *rate.Meter  // counts the confirm, if the publisher gets one
	sequence  uint64
	left      atomic.Int32
	due       bool // no length limit rejects it: a scheduled message, or see progress.interrupt
	blocked   atomic.Bool
	failure   atomic.Pointer[error]
	first     [1]mq.Destination // saves an allocation in routing
}

// block tells the publisher that the message waits, until its outcome. The caller has a copy without an outcome.
func (r *receipt) block(reason string) {
	if r.publisher != nil && !r.blocked.Swap(true) {
		r.publisher.Blocked(reason)
	}
}

func (r *receipt) done(err error) {
	if err != nil {
		// Publishers may ignore a queue that has ended, so that must not hide the failure of another.
		if !r.failure.CompareAndSwap(nil, new(err)) && mq.RefusalOf(err) != mq.NotFound &&
			mq.RefusalOf(*r.failure.Load()) == mq.NotFound {
			r.failure.Store(new(err))
		}
	}
	if r.left.Add(-1) > 0 || r.publisher == nil {
		return
	}
	if r.blocked.Load() {
		r.publisher.Blocked("")
	}
	if failure := r.failure.Load(); failure != nil {
		err = *failure
	}
	if err == nil {
		r.confirms.Add(rate.Confirmed, 1)
	}
	r.publisher.Stored(r.sequence, err)
}

// entry is the copy of a message for one queue.
type entry struct {
	mq.Destination
	message *mq.Message
	receipt *receipt
	size    int
	fanOut  *fanOut // nil unless the copy belongs to a large fan-out
}

// address names a partition of a durable queue, or one tenant's volatile queues on another broker.
type address struct {
	topic     string
	id        mq.QueueID // of the topic
	partition int32
	home      api.BrokerID
	tenant    tenancy.Key
}

func addressOf(q *mq.Queue) address {
	if q.Topic == "" {
		return address{home: q.Home, tenant: tenancy.Of(q.Name.VHost)}
	}
	return address{topic: q.Topic, id: q.TopicID, partition: q.Partition}
}

func (a address) topicPartition() api.TopicPartition {
	return api.TopicPartition{Topic: a.topic, Partition: a.partition}
}

// outbox holds the entries for one address, in order.
type outbox struct {
	address
	news chan struct{}
	gate *linger.Gate
	// drain returns when the outbox is empty and its entries have outcomes. Only the outbox's goroutine calls it.
	drain func()
	// stall deals with the entries of a durable queue that has refused them for lack of space since a time. Only the
	// outbox's goroutine calls it.
	stall func(since time.Time)
	// passed counts the first entries of a durable queue that all have an outcome.
	passed atomic.Int64

	// Service.mu guards the rest.
	waiting      []entry
	waitingBytes int
	bytes        int   // also of the entries in flight
	taken        int64 // entries that have left waiting; only the outbox's goroutine changes it
	running      bool
	alarm        string // why the queue takes no messages, if it does not
	alarmSince   time.Time
	diskFull     bool // is the cause of an alarm that has lasted for mq.FullDiskWait
}

func (s *Service) add(e entry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errClosed
	}
	o := s.outboxes[addressOf(e.Queue)]
	if o == nil {
		o = s.newOutbox(addressOf(e.Queue))
	}
	o.waiting = append(o.waiting, e)
	charge := e.count(1)
	s.charge(e.receipt.holder, charge)
	o.waitingBytes, o.bytes, s.bytes = o.waitingBytes+e.size, o.bytes+e.size, s.bytes+charge
	if o.gate.Arrived(); !o.running {
		o.running = true
		s.wg.Go(func() { s.run(o) })
	} else if len(o.waiting) == 1 || o.waitingBytes >= pipelineBytes && o.waitingBytes-e.size < pipelineBytes {
		wake.Up(o.news)
	}
	return nil
}

// newOutbox adds an outbox. That of a durable queue stays as long as the queue, so that it needs one producer ID. The
// caller holds s.mu.
func (s *Service) newOutbox(a address) *outbox {
	if len(s.outboxes) >= s.sweepAt {
		for a, o := range s.outboxes {
			if !o.running && (a.topic == "" || s.topicOf(a) == nil) {
				delete(s.outboxes, a)
			}
		}
		s.sweepAt = 2*len(s.outboxes) + sweepMin
	}
	o := &outbox{address: a, news: make(chan struct{}, 1), gate: linger.New()}
	if a.topic == "" {
		o.drain = (&relay{s: s, o: o}).drain
	} else {
		p := &producer{s: s, o: o}
		o.drain, o.stall = p.drain, p.stall
	}
	s.outboxes[a] = o
	return o
}

func (s *Service) run(o *outbox) {
	idle := time.NewTimer(idleTime)
	defer idle.Stop()
	for {
		o.drain()
		idle.Reset(idleTime)
		select {
		case <-o.news:
			continue
		case <-idle.C:
		case <-s.ctx.Done():
		}
		if s.retire(o) {
			return
		}
	}
}

func (s *Service) retire(o *outbox) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.running = len(o.waiting) > 0; !o.running {
		o.waiting = nil
	}
	return !o.running
}

func (s *Service) waiting(o *outbox) (entries, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(o.waiting), o.waitingBytes
}

// take removes the first entries, up to most bytes but at least one. It returns nil unless least bytes are waiting.
// A caller with batches in flight passes a least above 0, and gets no copies of a large fan-out.
func (s *Service) take(o *outbox, least, most int) []entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(o.waiting) == 0 || o.waitingBytes < least {
		return nil
	}
	n, bytes := 1, o.waiting[0].size
	for ; n < len(o.waiting) && bytes+o.waiting[n].size <= most; n++ {
		bytes += o.waiting[n].size
	}
	taken := o.waiting[:n:n]
	if least > 0 && inFanOut(taken) {
		return nil
	}
	o.waiting, o.waitingBytes = o.waiting[n:], o.waitingBytes-bytes
	o.taken += int64(n)
	return taken
}

// finish reports the outcome of entries, and clears them.
func (s *Service) finish(o *outbox, entries []entry, err error) {
	for i := range entries {
		entries[i].receipt.done(err)
	}
	defer clear(entries)
	defer s.freed.Notify()
	s.mu.Lock()
	defer s.mu.Unlock()
	run := 0 // the change of the charge for adjacent entries with one holder
	for i := range entries {
		e := &entries[i]
		o.bytes -= e.size
		run += e.count(-1)
		if i+1 == len(entries) || entries[i+1].receipt.holder != e.receipt.holder {
			s.charge(e.receipt.holder, run)
			s.bytes, run = s.bytes+run, 0
		}
	}
}
