package txn

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/service"
)

// term is what a Coordinator keeps for one period of leadership: the timeouts, the decisions that are being carried
// out, and the connections of old clients.
//
// Locks: the machine's and the queue's before mu; the machine tells term.happened while it holds its own.
type term struct {
	*service.Term
	c       *Coordinator
	machine *Machine
	ledger  *pool.Ledger
	queue   service.Proposer[Result]
	// by transactional ID, marked with the transaction's number; "" is the look for unused IDs
	timers service.Deadlines[string]

	mu sync.Mutex
	// decided has the transactions that are being ended, by transactional ID.
	decided map[string]*decision
	// begunOn has the newest client connection that has asked to register partitions, by transactional ID. Connections
	// before firstConnection are older than the term. See connections.go.
	begunOn         map[string]uint64
	firstConnection uint64
}

// decision is a transaction that is being ended.
type decision struct {
	markers []Marker
	// written is closed when all markers are. What is queued from then on comes behind the Done event, and so may begin
	// the next transaction.
	written chan struct{}
	over    chan struct{} // closed when that event has been applied
}

func isWritten(d *decision) <-chan struct{} { return d.written }
func isOver(d *decision) <-chan struct{}    { return d.over }

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

const (
	proposeTimeout = 30 * time.Second
	// queueBytes bounds the commands that wait for the partition. Further ones are throttled.
	queueBytes = 16 << 20
	// eventBytes bounds one event, and so the partitions of one request.
	eventBytes = 1 << 20
	// doneAgain is the pause after which the end of a transaction that could not be proposed is proposed again.
	doneAgain = time.Second
	// forgetEvery is how often to look for IDs that nobody uses any more.
	forgetEvery = 10 * time.Minute
	// forgetEveryMin bounds the cost of looking, however short the retention is.
	forgetEveryMin = 10 * time.Second
)

// begin starts a term: it goes on with all decisions that are not carried out. Timeouts count from when this
// broker heard of the transaction, as it began or when the broker started. No clock that is wrong can shorten them.
func (c *Coordinator) begin(st *service.Term) (_ *term, end func()) {
	t := &term{
		Term: st, c: c, machine: c.cfg.Machine, timers: service.NewTimers[string](),
		decided: map[string]*decision{}, begunOn: map[string]uint64{}, firstConnection: api.NextConnection(),
	}
	limits := service.QueueLimits{EventBytes: eventBytes, QueueBytes: queueBytes, ProposeTimeout: proposeTimeout,
		Logger: c.logger}
	t.queue = service.NewQueue[Result](st, limits, func(events [][]byte) []byte {
		return encodeCommand(Limits{StateBytesMax: pool.Ceiling(c.settings.StateBytesMax)}, events)
	})
	t.ledger = c.newLedger()
	t.machine.chargeTo(t.ledger)
	t.machine.observe(t.happened)
	t.machine.each(func(p *producer) {
		switch {
		case p.state == Ongoing:
			t.timers.Set(p.id, p.heard.Add(p.timeout()), p.number)
		case p.state.preparing():
			t.carryOut(p)
		}
	})
	t.timers.Set("", time.Now().Add(t.forgetInterval()), 0)
	t.Go(func() { t.timers.Run(t.Context(), t.expired) })
	return t, func() {
		t.machine.observe(nil)
		c.follow()
	}
}

func (p *producer) timeout() time.Duration { return time.Duration(p.timeoutMs) * time.Millisecond }

// happened is told of everything that is applied, on the goroutine that applies: it must be quick.
func (t *term) happened(p *producer, actions []Action) {
	for _, a := range actions {
		switch a {
		case Began:
			t.timers.Set(p.id, time.Now().Add(p.timeout()), p.number)
		case Decided:
			t.timers.Drop(p.id)
			t.carryOut(p)
		case Completed:
			t.completed(p.id)
		}
	}
}

func (t *term) completed(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if d := t.decided[id]; d != nil {
		close(d.over)
		delete(t.decided, id)
	}
}

// carryOut begins to write the markers of a transaction that is decided.
func (t *term) carryOut(p *producer) {
	d := &decision{written: make(chan struct{}), over: make(chan struct{}), markers: make([]Marker, len(p.participants))}
	for i, x := range p.participants {
		d.markers[i] = Marker{
			Participant: x, ProducerID: p.producerID, Epoch: p.epoch, Commit: p.state.committed(),
			CoordinatorEpoch: int32(t.Number()), Number: p.number,
		}
	}
	t.mu.Lock()
	t.decided[p.id] = d
	t.mu.Unlock()
	id, number := p.id, p.number
	t.Go(func() { t.finish(id, number, d) })
}

// finish has all markers of a transaction written, and then says so.
func (t *term) finish(id string, number uint64, d *decision) {
	if t.c.cfg.Mark(t.Context(), d.markers) != nil {
		return
	}
	result, done := make(chan *api.Error, 1), encodeEvent(&Done{ID: id, Number: number})
	queued := t.queue.Add(done, func(_ Result, err *api.Error) { result <- err })
	close(d.written)
	if queued == nil && <-result == nil {
		return
	}
	for t.sleep(doneAgain) {
		if _, err := t.queue.Propose(t.Context(), done); err == nil {
			return
		}
	}
}

// sleep returns false when the term is over.
func (t *term) sleep(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-t.Context().Done():
		return false
	}
}

// expired aborts a transaction that was not ended in time.
func (t *term) expired(tm service.Timer[string]) {
	if tm.Key == "" {
		t.forget()
		return
	}
	t.Go(func() {
		t.c.logger.Info("aborting a transaction that timed out", "transactional_id", tm.Key)
		if _, err := t.propose(t.Context(), &Abort{ID: tm.Key, Number: tm.Mark}); err != nil {
			t.timers.Again(tm)
		}
	})
}

// forgetInterval is shorter than forgetEvery if IDs expire sooner.
func (t *term) forgetInterval() time.Duration {
	return min(forgetEvery, max(t.c.settings.Retention, forgetEveryMin))
}

// forget proposes to forget the IDs that nobody uses, if there are any, so that an idle partition's log does not grow.
// A clock that has just jumped ahead is not believed.
func (t *term) forget() {
	t.timers.Set("", time.Now().Add(t.forgetInterval()), 0)
	t.forgetConnections()
	t.ledger.Decay()
	if checked := t.c.cfg.ClockChecked; checked != nil && !checked() {
		return
	}
	now, _ := t.c.cfg.Guard.Believe(t.c.now(), time.Now())
	keep := t.forgetEarly(now)
	before, due := now.Add(-keep).UnixMilli(), false
	t.machine.each(func(p *producer) { due = due || p.unused(before) })
	if due {
		_ = t.queue.Add(encodeEvent(&Forget{Before: before}), func(Result, *api.Error) {}) // else at the next look
	}
}

// sparing is an event that may need a new producer ID.
type sparing interface {
	Event
	spare(id int64)
}

func (e *Init) spare(id int64)  { e.Spare = id }
func (e *End) spare(id int64)   { e.Spare = id }
func (e *Abort) spare(id int64) { e.Spare = id }

// propose replicates an event and waits for its outcome, of which a refusal is an error.
func (t *term) propose(ctx context.Context, ev Event) (Result, error) {
	for {
		res, err := t.proposeOnce(ctx, ev)
		switch {
		case err != nil:
			return res, err
		case res.Err != nil:
			return res, res.Err
		case !res.NeedsSpare:
			return res, nil
		}
	}
}

// proposeOnce reserves room first, so that a refused ID uses up no producer ID.
func (t *term) proposeOnce(ctx context.Context, ev Event) (Result, error) {
	release, err := t.reserve(ctx, ev)
	if err != nil {
		return Result{}, err
	}
	if e, ok := ev.(sparing); ok {
		if err := t.giveSpare(ctx, e); err != nil {
			release()
			return Result{}, err
		}
	}
	ctx = service.OnBehalf(ctx, ev.transactionalID())
	return t.queue.ProposeThen(ctx, encodeEvent(ev), func() error { return t.checkConnection(ev) }, release)
}

// giveSpare allocates a producer ID for an event that is going to need one.
func (t *term) giveSpare(ctx context.Context, e sparing) error {
	needs := false
	t.machine.view(e.transactionalID(), func(p *producer) { needs = p == nil || p.epoch >= epochMax })
	if !needs {
		e.spare(-1)
		return nil
	}
	id, err := t.c.newProducerID(ctx, e.transactionalID())
	e.spare(id)
	return err
}
