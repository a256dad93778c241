package dispatch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// proxy represents a queue on a broker whose connections use it. It exists while it has consumers.
type proxy struct {
	d     *Dispatcher
	queue *mq.Queue // as it was at first: its settings may be old

	// delivering orders the calls of receivers. They run without mu, so that they can settle.
	delivering sync.Mutex

	mu         sync.Mutex
	closed     bool
	link       *link        // to the home; nil while there is none
	attachment uint64       // 0 while there is no home
	located    api.BrokerID // the last result of locate
	term       uint64
	retrying   bool
	consumers  map[uint64]*consumer
	unstored   []settlement
	settled    uint64 // the number of the last settlement
	stored     uint64
	progress   chan struct{} // closed when stored advances; nil if nobody waits
	calls      []func()      // of receivers, made when mu is released
}

func (d *Dispatcher) proxyFor(q *mq.Queue) *proxy {
	d.startWatching()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.proxies[q.ID] == nil {
		d.proxies[q.ID] = &proxy{d: d, queue: q, consumers: map[uint64]*consumer{}}
	}
	return d.proxies[q.ID]
}

// notifying runs f with mu held, and then makes the calls of receivers that f has queued.
func (p *proxy) notifying(f func()) {
	p.delivering.Lock()
	defer p.delivering.Unlock()
	func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		f()
	}()
	for _, call := range p.calls {
		_ = p.d.route.Contain("queue consumer", call) // a panic is logged, and the other consumers go on
	}
	clear(p.calls)
	p.calls = p.calls[:0]
}

// send drops the frame while there is no home. The next attachment makes up for it.
func (p *proxy) send(f frame) {
	if p.link != nil {
		f.queue, f.attachment, f.term = p.queue.ID, p.attachment, p.term
		p.link.send(f)
	}
}

// add registers a consumer. It returns false if the proxy has just closed.
func (p *proxy) add(c *consumer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	c.p, p.consumers[c.id] = p, c
	p.d.own(c)
	if p.link == nil {
		p.findHome()
	} else {
		p.send(frame{kind: kindRegister, registrations: []registration{c.registration()}})
	}
	return true
}

// retire forgets a consumer that has nothing left to do, and closes the proxy after the last one.
func (p *proxy) retire(c *consumer) {
	if c.phase != ended || len(c.held) > 0 || c.settled > p.stored {
		return
	}
	delete(p.consumers, c.id)
	p.d.disown(c)
	if len(p.consumers) == 0 && !p.closed {
		p.send(frame{kind: kindDetach})
		p.closed, p.link, p.attachment = true, nil, 0
		forget(p.d, p.d.proxies, p.queue.ID, p)
	}
}

func (p *proxy) attach(l *link) {
	p.link, p.attachment = l, p.d.serial.Add(1)
	f := frame{kind: kindAttach, settlements: slices.Clone(p.unstored)}
	for _, id := range slices.Sorted(maps.Keys(p.consumers)) {
		f.registrations = append(f.registrations, p.consumers[id].registration())
	}
	p.send(f)
	for _, r := range f.registrations {
		if c := p.consumers[r.id]; c.closing && c.phase == cancelling {
			p.send(c.cancellation()) // a registration does not say that the consumer is closing
		}
	}
}

func (p *proxy) findHome() {
	p.located = p.d.locate(p.queue)
	if p.located == api.NoBroker {
		p.loseHome()
	} else {
		p.attach(p.d.linkTo(p.located))
	}
}

func (p *proxy) loseHome() {
	p.link, p.attachment = nil, 0
	if !p.retrying {
		p.retrying = true
		time.AfterFunc(p.d.route.Patience(), func() { p.d.spawn(p.retry) })
	}
}

func (p *proxy) retry() {
	if p.d.isGone(p.queue) {
		p.close(errNoQueue(p.queue.Name))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retrying = false
	if p.link == nil && !p.closed {
		p.findHome()
	}
}

// isGone reports whether a queue whose home does not answer for it has been deleted. Only its home knows a volatile
// queue with a generated name.
func (d *Dispatcher) isGone(q *mq.Queue) bool {
	if lookup(d, d.queues, q.ID) != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(d.ctx, d.route.CallTimeout)
	defer cancel()
	now, err := d.cfg.Directory.Queue(ctx, q.Name)
	if err != nil {
		return mq.RefusalOf(err) == mq.NotFound
	}
	return now.Part(q.Partition).ID != q.ID || q.Topic == "" && strings.HasPrefix(q.Name.Name, mq.GeneratedPrefix)
}

// follow attaches to a new leader. A recall can be ahead of this broker's view, so a view that has not changed counts
// only if the home is unreachable.
func (p *proxy) follow() {
	leader := p.d.locate(p.queue)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.consumers) == 0 || leader == api.NoBroker {
		return
	}
	if p.link == nil || leader != p.link.peer && (leader != p.located || p.link.failing.Load()) {
		p.attach(p.d.linkTo(leader))
	}
	p.located = leader
}

// recall attaches to a new home. It does so even if the proxy seems to be attached there, because an earlier attempt
// may have been turned away.
func (p *proxy) recall(l *link, term uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.consumers) > 0 && term >= p.term {
		p.term = term
		p.attach(l)
	}
}

func (p *proxy) linkInterrupted(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link == l {
		p.loseHome()
	}
}

func (p *proxy) receive(f *frame) {
	p.notifying(func() {
		if f.attachment != p.attachment {
			return
		}
		p.term = max(p.term, f.term)
		switch c := p.consumers[f.consumer]; {
		case f.kind == kindMoved:
			p.loseHome()
		case f.kind == kindClosed && f.refusal != nil:
			if f.refusal.Refusal == mq.NotFound && lookup(p.d, p.d.queues, f.queue) != nil {
				p.loseHome() // until QueueRemoved, a cancelled client would still find the queue here
			} else {
				p.endAll(f.refusal)
			}
		case f.kind == kindStored:
			p.advance(f.number)
		case c != nil:
			c.receive(f)
		}
	})
}

// advance notes that the settlements up to a number are stored.
func (p *proxy) advance(stored uint64) {
	p.stored = max(p.stored, stored)
	for len(p.unstored) > 0 && p.unstored[0].number <= stored {
		if c := p.consumers[p.unstored[0].consumer]; c != nil {
			c.resume(false)
			p.retire(c)
		}
		p.unstored[0] = settlement{}
		p.unstored = p.unstored[1:]
	}
	if p.progress != nil {
		close(p.progress)
		p.progress = nil
	}
}

// flush waits until the settlements up to a number are stored.
func (p *proxy) flush(ctx context.Context, number uint64) error {
	for {
		progress := p.progressTo(number)
		if progress == nil {
			return nil
		}
		if err := p.d.await(ctx, progress); err != nil {
			return err
		}
	}
}

func (p *proxy) progressTo(number uint64) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stored >= number {
		return nil
	}
	if p.progress == nil {
		p.progress = make(chan struct{})
	}
	return p.progress
}

// close cancels all consumers of a queue that no longer exists.
func (p *proxy) close(why *mq.Error) { p.notifying(func() { p.endAll(why) }) }

func (p *proxy) endAll(why *mq.Error) {
	p.advance(p.settled)
	for _, c := range p.consumers {
		c.held = nil
		c.end(why)
	}
}

func (p *proxy) sweep(inUse map[*link]bool) {
	timeout := cmp.Or(lookup(p.d, p.d.queues, p.queue.ID), p.queue).Settings.ConsumerTimeout
	p.notifying(func() {
		if p.link != nil {
			inUse[p.link] = true
		}
		for _, c := range p.consumers {
			c.resume(true)
			if timeout > 0 {
				c.checkTimeout(timeout)
			}
		}
	})
}
