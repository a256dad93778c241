package queue

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// This file is the queue's dispatcher, which serves receives at the partition's leader. docs/internals/queues.md
// describes the replicated state, and docs/internals/glossary.md the names: desk, customer, deal, shelf and stock.
//
// The problem: a message must be locked on a quorum before a worker gets it, or a new leader would give it to another.
// Which message comes next depends on the records: their due times, keys, priorities and filters. The state machine
// cannot read records, and a write for each receive would be too slow. So the leader reads and chooses outside the
// state machine, for many receives at once, while the state goes on changing.
//
// Each subscription has one desk. A call of Take joins its line as a customer, and the desk repeats these steps:
//
//  1. It takes all customers who wait. One with a Picker is served alone.
//  2. If messages were locked together with their batch, it delivers those without a write (stock.go), and is done.
//  3. It moves messages between memory and pages in the log, as far as that is due (pages.go, backlog.go, search.go).
//  4. It copies the open messages that are free out of the state, reads the log from the subscription's next offset,
//     and deals the messages to the customers in turn (choose.go, deal.go).
//  5. It proposes the deal as a Take, and gives each customer the messages that the Take has locked.
//  6. A customer who got nothing stays for another round, until the search has passed the end of the log as it was
//     when the customer came, or for up to searchMax.
//
// The invariants:
//
//  1. A customer gets only messages whose locks are replicated.
//  2. A deal is only a proposal. The state machine ignores a Take that would move the subscription from another offset
//     than its own, and skips a message that is locked or settled by then. So a purge, seek or settlement may overtake
//     a deal, and the desk holds no lock while it waits for the quorum.
//  3. A locked message reaches its customer, or is given back without counting as a delivery. One compare-and-swap of
//     customer.state decides which. If the message cannot be given back, or the outcome of its Take is unknown, it
//     stays locked as if a worker had crashed with it.
//  4. The stock goes before a new deal, so that it does not change the order. Stock that no customer can use is given
//     back first.
//  5. A new leader needs nothing from a desk. Apart from the stock, whose locks are replicated, it holds only records
//     that can be read again, and hints about whose turn it is.
//
// The goroutines: a desk has one, in run. The first customer starts it, and it ends when nobody has come for the time
// of lingering, or with the term. Only that goroutine makes deals. The partition calls Piggyback and its callback on
// its own goroutines, and those touch only the stock.
//
// The lock order is desk.mu, term.mu, Machine.mu. The partition holds its own lock while it applies a command, so code
// under Machine.mu must not call the partition. The type term gives the places of the locks that the desk does not use.

const (
	// lingering is how long a desk stays open, with what it has read, when nobody comes.
	lingering = time.Second
	// giveAtOnce and giveBytes bound what goes out with one command. The customers share it.
	giveAtOnce = 10_000
	giveBytes  = 16 << 20
	// passAtOnce is how many records are looked at for one command. Most of them may be such that nobody gets.
	passAtOnce = 100_000
	// searchMax is how long a customer waits while the desk passes such records. The next customer goes on from there.
	searchMax = 2 * time.Second
)

// desk gives out the messages of one group. Whoever comes while a command is on its way is served by the next one, all
// together. So 1000 workers cost as many commands as one.
type desk struct {
	t    *term
	name string
	wake chan struct{}

	mu      sync.Mutex
	waiting []*customer
	open    bool // its goroutine runs
	stock   stock
	caches  caches

	head head // of the messages that nobody has had

	// Only the desk's goroutine uses these.
	shelf     shelf            // messages that nobody has had
	lanes     map[uint8]*shelf // the same, of one priority each
	old       finder           // messages that were given out before
	keptBytes int64            // what those three count for in the MemoryPool
	// crowded says that the last Take had room for open messages only. In the next one those that keep failing go last.
	crowded  bool
	rotation rotation // of a fair queue

	index pageIndex // of skipped messages
	pages map[place]pageRead
	// Until noneLate (Unix ms) there are not enough messages for another page, unless many more than noneAmong are open.
	noneLate  int64
	noneAmong int
}

// customer is a call of Take.
type customer struct {
	TakeRequest
	end    record.Offset // of the log when the customer came
	came   time.Time
	answer chan served
	// state makes sure that either the caller gets the messages, or the queue has them back.
	state atomic.Uint32
}

func (c *customer) pins() bool { return c.Lock == UntilSettled }

// served is what a customer comes back with.
type served struct {
	messages []Message
	err      error
}

const (
	customerWaits = iota
	customerServed
	customerLeft
)

func (t *term) take(ctx context.Context, req TakeRequest) ([]Message, error) {
	log, err := t.s.records()
	if err != nil {
		return nil, err
	}
	c := &customer{TakeRequest: req, end: log.Offsets().Stable, came: time.Now(), answer: make(chan served, 1)}
	if err := t.desk(req.Group).queue(c); err != nil {
		return nil, err
	}
	select {
	case s := <-c.answer:
		return s.messages, s.err
	case <-t.Panicked():
		return nil, t.Ended()
	case <-ctx.Done():
	}
	if c.state.CompareAndSwap(customerWaits, customerLeft) {
		return nil, ctx.Err()
	}
	select {
	case s := <-c.answer:
		return s.messages, s.err
	case <-t.Panicked():
		return nil, t.Ended()
	}
}

// desk returns the desk of a group.
func (t *term) desk(name string) *desk {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.desks[name]
	if d == nil {
		if t.desks == nil {
			t.desks = map[string]*desk{}
		}
		d = &desk{t: t, name: name, wake: make(chan struct{}, 1), stock: stock{old: time.NewTimer(stockLife)}}
		t.desks[name] = d
	}
	return d
}

// dropDesk is for a group that was forgotten. Whoever still has its desk does no harm: it proposes what does not fit
// the state any more.
func (t *term) dropDesk(name string) {
	t.dropMeter(name)
	t.mu.Lock()
	d := t.desks[name]
	delete(t.desks, name)
	t.mu.Unlock()
	if d != nil {
		d.dropCaches()
	}
}

// start runs f unless the term is over.
func (t *term) start(f func()) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.over {
		return t.Ended()
	}
	t.Go(f)
	return nil
}

func (d *desk) queue(c *customer) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.open {
		if err := d.t.start(d.run); err != nil {
			return err
		}
		d.open = true
	}
	d.waiting = append(d.waiting, c)
	wake.Up(d.wake)
	return nil
}

func (d *desk) run() {
	idle := time.NewTimer(lingering)
	defer idle.Stop()
	for {
		select {
		case <-d.wake:
			if customers := d.next(); len(customers) > 0 {
				d.serve(customers)
				d.t.tend()
			}
			idle.Reset(lingering)
			continue
		case <-d.stock.old.C:
			d.clearStock()
			continue
		case <-idle.C:
		case <-d.t.Context().Done():
		}
		closed := d.closeIfIdle()
		if closed {
			return
		}
		d.serve(d.next())
		idle.Reset(lingering)
	}
}

// next takes all who wait.
func (d *desk) next() []*customer {
	d.mu.Lock()
	defer d.mu.Unlock()
	customers := d.waiting
	d.waiting = nil
	return customers
}

// closeIfIdle closes the desk unless customers wait. While the term lasts, the desk also stays open for its stock,
// including what is on its way. A closed desk gives that back in the background, where a later Take can overtake it.
func (d *desk) closeIfIdle() (closed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.waiting) > 0 || d.stock.before(maxOffset) > 0 && d.t.Context().Err() == nil {
		return false
	}
	d.open = false
	d.closeStock()
	d.dropRecords()
	return true
}

// serve gives messages to customers, in the order in which they came. That takes several commands where the first ones
// only pass messages that nobody gets now. Those who come meanwhile join in.
func (d *desk) serve(customers []*customer) {
	for ; len(customers) > 0; customers = append(customers, d.next()...) {
		customers = slices.DeleteFunc(customers, func(c *customer) bool { return c.state.Load() == customerLeft })
		if len(customers) == 0 {
			return
		}
		var rest []*customer
		customers, rest = together(customers)
		shares := make([][]Message, len(customers))
		searched, err := d.give(customers, shares)
		d.chargeCaches()
		d.limitRecords()
		for i, c := range customers {
			if err == nil && len(shares[i]) == 0 && searched < c.end && time.Since(c.came) < searchMax {
				rest = append(rest, c)
			} else {
				d.answer(c, served{shares[i], err})
			}
		}
		customers = rest
		if len(rest) == 0 {
			return
		}
	}
}

func (d *desk) answer(c *customer, s served) {
	if c.state.CompareAndSwap(customerWaits, customerServed) {
		if c.Worker != "" && len(s.messages) > 0 {
			d.t.s.cfg.Machine.gave(d.name, s.messages, c.Worker)
		}
		d.mu.Lock()
		d.stock.wanted = max(d.stock.wanted-len(s.messages), 0)
		d.mu.Unlock()
		c.answer <- s
	} else {
		d.giveBack(s.messages, Return)
	}
}

const maxOffset record.Offset = math.MaxInt64

// What give may return in place of an offset.
const (
	searchedAll     record.Offset = maxOffset
	searchedNothing record.Offset = -1
)

// give fills in what each customer gets by one Take. Another one would find nothing more before searched. Customers do
// not wait for a search of what came after them: producers could keep that going for ever.
func (d *desk) give(customers []*customer, shares [][]Message) (searched record.Offset, err error) {
	log, err := d.t.s.records()
	if err != nil {
		return 0, err
	}
	if gave, err := d.fromStock(log, customers, shares); gave || err != nil {
		return searchedNothing, err
	}
	if err := d.turnPages(log); err != nil {
		return 0, err
	}
	if err := d.turnBacklogs(log); err != nil {
		return 0, err
	}
	if err := d.backOffLapsed(); err != nil {
		return 0, err
	}
	barrier, searching, err := d.searchSkipped(log, customers)
	if err != nil {
		return 0, err
	}
	deal, err := d.choose(log, customers, barrier)
	if err != nil {
		return 0, err
	}
	defer d.t.s.cfg.Machine.label(d.name, deal.labels)
	searching = searching || d.missedDue(deal)
	ev := deal.event()
	d.sweepGone(log, ev)
	if d.inStock(ev.Next) > 0 { // these have come meanwhile, and go first
		return searchedNothing, nil
	}
	// To look at a group that was removed must not begin it anew, and neither must a consumer that is being cancelled.
	mayBegin := deal.most > 0 && !slices.ContainsFunc(customers, (*customer).pins)
	if len(ev.Give)+len(ev.Gone)+len(ev.Lanes) == 0 && ev.UpTo <= ev.Next || !mayBegin && d.absent() {
		if searching || deal.last != nil && len(deal.labels) > 0 { // more messages are to be looked at
			return searchedNothing, nil
		}
		return searchedAll, nil
	}
	res, err := d.propose(deal)
	switch {
	case err != nil:
		return 0, err
	case res.Stale && d.absent(): // the group was removed meanwhile
		return searchedAll, nil
	case res.Stale, len(ev.Give) == 0 && ev.UpTo <= ev.Next: // it was purged meanwhile, or old messages were passed
		return searchedNothing, nil
	case len(ev.Give) == 0 && (searching || deal.unfinished(customers[0].end)):
		return searchedNothing, nil
	case len(ev.Give) == 0:
		return ev.Next, nil
	}
	if deal.cyclic {
		d.t.numberDealt(ev)
	}
	for i := range shares {
		shares[i] = slices.Grow(shares[i], deal.shares[i].count)
	}
	for i, given := range res.Given {
		if given.Turn > 0 {
			to := deal.takers[i]
			shares[to] = append(shares[to], Message{Record: deal.records[i], Given: given, Locked: true})
		}
	}
	if barrier != nil || len(deal.stops) > 0 { // the next Take may serve those who got nothing
		return searchedNothing, nil
	}
	return searchedAll, nil
}

// propose replicates a deal. The result has one Given for each Give of its event.
//
// A Take cannot tell an open message that was settled meanwhile from one that nobody has had, if a lane moves past its
// offset. So such messages have a Take of their own.
func (d *desk) propose(deal *dealing) (Result, error) {
	ev := deal.event()
	apart := slices.DeleteFunc(slices.Clone(deal.open), func(i int) bool { return !ev.isNew(ev.Give[i].Offset) })
	rest, again := ev.split(apart)
	res, err := d.t.propose(d.t.Context(), rest)
	if err != nil || res.Stale || len(apart) == 0 {
		return res, err
	}
	more, err := d.t.propose(d.t.Context(), again)
	if err != nil { // the others are locked, and their customers get them
		more.Given = make([]Given, len(apart))
	}
	for n, i := range apart {
		res.Given = slices.Insert(res.Given, i, more.Given[n])
	}
	return res, nil
}

// absent says that there is no such group. A queue always has its own.
func (d *desk) absent() bool { return d.name != "" && !d.t.s.cfg.Machine.has(d.name) }

// giveBack returns messages that have not reached a worker, so that others get them.
func (d *desk) giveBack(messages []Message, verb Verb) {
	if len(messages) == 0 {
		return
	}
	if _, err := d.t.propose(d.t.Context(), returning(d.name, messages, verb)); err != nil {
		d.t.s.cfg.GiveBack(d.name, messages)
	}
}

func returning(group string, messages []Message, verb Verb) *Settle {
	ev := &Settle{Group: group}
	for _, m := range messages {
		ev.Items = append(ev.Items, Item{Offset: m.Offset, Turn: m.Turn, Verb: verb})
	}
	return ev
}
