package dispatch

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/volatile"
	"github.com/flotilla-log/flotilla/partition"
)

// home runs a queue on the broker that has its store. A durable queue gets a new home for each store that is opened.
// Its store is called by goroutines that run only while there is work. A volatile store is called with mu held.
type home struct {
	d      *Dispatcher
	id     uint64
	ctx    context.Context // ends when the home closes
	cancel context.CancelFunc

	// These are set before opened is closed.
	opened   chan struct{}
	store    mq.Store
	volatile *volatile.Store    // the same store, or nil
	replica  *partition.Replica // of a durable queue
	term     uint64

	latest     atomic.Pointer[mq.Queue] // from update
	hadFilters atomic.Bool
	// plans counts the plans, and refusals is the clock of condensed labels. Only plans use them, and one at a time.
	plans, refusals uint64

	mu          sync.Mutex
	queue       *mq.Queue
	closed      bool
	overBudget  bool // the volatile store had no memory for the message that is being added
	early       []earlyFrame
	attachments map[*link]*attachment
	purgeTicket uint64
	trends      *trends        // nil until somebody asks for statistics
	lingering   []api.BrokerID // see owners.go
	ownerFound  bool           // see findOwner
	recovery
	roster
	grouping
	soles
	taker
	settler
	lifetime
}

// earlyFrame is a frame that arrived while the store was opening.
type earlyFrame struct {
	from *link
	frame
}

func newHome(d *Dispatcher, q *mq.Queue) *home {
	h := &home{d: d, id: d.serial.Add(1), queue: q, opened: make(chan struct{}), attachments: map[*link]*attachment{}}
	h.ctx, h.cancel = context.WithCancel(d.ctx)
	h.purgeTicket, h.used, h.backlog = h.id, time.Now(), true
	return h
}

func newVolatileHome(d *Dispatcher, q *mq.Queue) *home {
	h := newHome(d, q)
	h.volatile = volatile.New(q, volatile.Config{
		Budget: d.budget.For(d.cfg.Directory.HolderOf(q)), DeadLetters: d.cfg.DeadLetters, Go: d.spawn, Context: d.ctx,
		Due: h.poke, OverBudget: func() { h.overBudget = true },
	})
	h.store = h.volatile
	close(h.opened)
	return h
}

// do runs f with mu held, and then whatever f has made possible. It returns false if the home is closed.
func (h *home) do(f func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return false
	}
	f()
	if h.store != nil {
		h.finishRecovery()
		h.admit()
		h.chooseActive()
		h.chooseSole()
		h.startSettling()
		h.deliver()
		h.checkDrains()
		h.checkLifetime()
	}
	return true
}

func (h *home) poke() { h.do(func() {}) }

func (h *home) open(q *mq.Queue) {
	if err := h.d.contain(func() error { return h.openStore(q) }); err != nil {
		refusal, _ := errors.AsType[*mq.Error](err)
		if mq.RefusalOf(err) == mq.NotFound { // QueueRemoved decides that
			refusal = nil
		}
		h.close(refusal)
	}
}

func (h *home) openStore(q *mq.Queue) error {
	ctx, cancel := context.WithTimeout(h.ctx, h.d.route.CallTimeout)
	defer cancel()
	replica, err := h.d.route.Records(ctx, q.TopicPartition())
	if err != nil {
		return err
	}
	term, err := replica.Serving()
	if err != nil {
		return err
	}
	store, err := h.d.cfg.Open(ctx, q)
	if err != nil {
		return err
	}
	if now, err := replica.Serving(); err != nil || now != term {
		return h.d.errNotHome()
	}
	inherited := store.Inherited()
	h.do(func() {
		h.store, h.replica, h.term = store, replica, term
		close(h.opened)
		store.Update(h.queue)
		h.beginRecovery(inherited)
		for i := range h.early {
			h.handle(h.early[i].from, &h.early[i].frame)
		}
		h.early = nil
	})
	return nil
}

func (d *Dispatcher) errNotHome() error {
	return api.Errorf(api.CodeLeaderNotAvailable, "broker %d is not the queue's leader", d.route.ID)
}

// soon runs a function that takes mu, for a caller that holds the topology's lock. A home that has had selectors may be
// evaluating them, so the caller does not wait for it.
func (h *home) soon(f func()) {
	if h.hadFilters.Load() {
		h.d.spawn(f)
	} else {
		f()
	}
}

func (h *home) update(q *mq.Queue) {
	h.latest.Store(q)
	h.soon(func() { h.do(h.useLatest) })
}

func (h *home) useLatest() {
	q := h.latest.Load()
	if q.Settings.Expires != h.queue.Settings.Expires {
		h.used = time.Now()
		h.stopTimer()
	}
	h.queue = q
	if h.store != nil {
		h.store.Update(q)
	}
}

func (h *home) closeIfDeposed() bool {
	deposed := isClosed(h.opened) && isClosed(h.store.Done())
	if deposed {
		h.close(nil)
	}
	return deposed
}

// close sends the proxies to the next home, or with a refusal cancels their consumers.
func (h *home) close(refusal *mq.Error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return
	}
	h.closed = true
	h.promiseWait(false)
	h.cancel()
	h.stopTimer()
	for l, a := range h.attachments {
		l.turnAway(&frame{queue: h.queue.ID, attachment: a.number}, refusal)
	}
	for i := range h.early {
		h.early[i].from.turnAway(&h.early[i].frame, refusal)
	}
	if h.volatile != nil {
		h.volatile.Close()
	}
	forget(h.d, h.d.homes, h.queue.ID, h)
}

func (h *home) receive(l *link, frames []frame) bool {
	return h.do(func() {
		for i := range frames {
			if h.store == nil {
				h.early = append(h.early, earlyFrame{l, frames[i]})
			} else {
				h.handle(l, &frames[i])
			}
		}
	})
}

func (h *home) handle(l *link, f *frame) {
	switch a := h.attachments[l]; {
	case f.kind == kindClaimed:
		if f.number == h.id {
			delete(h.awaited, l)
		}
	case f.kind == kindAttach && f.term <= h.term: // a deposed leader must not judge the tokens of its successor
		h.attach(l, f)
	case a == nil || a.number != f.attachment:
		l.turnAway(f, nil)
	default:
		a.handle(f)
	}
}

// sweep removes the consumers of brokers whose lease has expired.
func (h *home) sweep(alive func(mq.Owner) bool, inUse map[*link]bool) {
	h.do(func() {
		for l, a := range h.attachments {
			for _, m := range a.members {
				if !alive(m.info.Owner) && !h.keeps(m) {
					h.evict(m)
				} else if len(m.held) >= prefetchMax {
					h.refresh(m)
				}
			}
			inUse[l] = true
		}
		for l := range h.awaited {
			inUse[l] = true
			if !h.d.mayHaveConsumers(l.peer) || time.Since(h.recalled) > peerTimeout {
				delete(h.awaited, l)
				h.skipClaims(l.peer)
			}
		}
		h.forgetReleased()
	})
}
