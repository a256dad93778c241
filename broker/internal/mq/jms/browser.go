package jms

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
)

const (
	// browsersMax is the limit on the browsers of a connection. Each holds up to one page, even if it is a union.
	browsersMax = 64
	// drainsMax is the limit on the unanswered drains of a browser.
	drainsMax = 1024
	// pageLifetime is how long a limited server keeps a large page. What the client had no credit for is read again.
	pageLifetime = 200 * time.Millisecond
)

// browser lists a queue for its Consumer. It belongs to the writer.
type browser struct {
	consumer *Consumer
	ctx      context.Context // ends with the consumer; nil if there is nothing to list
	stop     context.CancelFunc
	page     page
	failure  error
	fetching bool
	ended    bool
	finished bool // it has ended, and the handler retains none of its messages
	drains   []func()
}

// page is an mq.Page with its memory.
type page struct {
	mq.Page
	release context.CancelFunc // nil without a reservation
	expiry  *time.Timer        // see pageLifetime
	lacked  int                // the memory of the messages at Next, if they were dropped for lack of it
}

func (b *browser) drain(done func()) {
	if b.drains = append(b.drains, done); len(b.drains) > drainsMax {
		b.consumer.conn.Abort(Errorf(LimitExceeded, "a browser may have %d unanswered requests", drainsMax))
	}
}

// advance delivers what the credit allows, and then fetches a page or reports the end.
func (b *browser) advance() {
	k := b.consumer
	for ; len(b.page.Messages) > 0 && k.hasCredit(); b.page.Messages = b.page.Messages[1:] {
		k.deliver(b.page.Messages[0], settled)
		b.page.Messages[0] = mq.Delivery{}
	}
	var retained int
	k.conn.locked(func() { retained = k.retained })
	if b.page.release != nil && len(b.page.Messages) == 0 && retained == 0 {
		b.page.expiry.Stop()
		k.conn.afterWrite(b.page.release)
		b.page.release = nil
	}
	switch {
	case len(b.page.Messages) > 0, b.fetching, b.ended:
	case b.page.End || b.failure != nil:
		b.ended, b.page.Page = true, mq.Page{}
		k.handler.Ended(b.failure)
	case k.hasCredit() && retained == 0 && b.hasTurn():
		b.fetch()
	}
	finishes := b.ended && retained == 0 && !b.finished
	b.finished = b.finished || finishes
	usedUp := !k.hasCredit() && len(b.drains) > 0
	if k.parent != nil && (finishes || usedUp) { // other members wait for their turn, or to answer a drain
		k.conn.locked(k.parent.consumer.schedule)
	}
	if b.ended || !k.hasCredit() {
		for _, done := range b.drains {
			done()
		}
		b.drains = nil
	}
}

func (b *browser) hasTurn() bool {
	u := b.consumer.parent
	return u == nil || u.browsing == b.consumer
}

func (b *browser) fetch() {
	k, c, from, lacked := b.consumer, b.consumer.conn, b.page.Next, b.page.lacked
	b.fetching = true
	c.workers.Go(func() {
		var p page
		var err error
		server.Pause(c.ctx, c.broker.Throttled(api.UsesFetch))
		panicked := c.server.Panics.Run(c.server.Name, "browse", func() { p, err = b.read(from, lacked) })
		k.enqueue(event{call: func() {
			b.setPage(p)
			b.failure, b.fetching = cmp.Or(panicked, err), false
		}})
	})
}

// read waits for the memory that the last attempt has lacked, and reads a page.
func (b *browser) read(from int64, lacked int) (p page, err error) {
	c := b.consumer.conn
	ctx, release := context.WithCancel(b.ctx)
	reserved := false
	if lacked > 0 {
		reserved = c.socket.ReserveOutput(ctx, lacked)
	}
	p.Page, err = b.consumer.browse(from)
	memory := p.QuotaBytes() + len(p.Messages)*mq.DeliveryOverhead
	if memory <= pushconn.SmallOutput || !c.server.Limited() {
		release()
		return p, err
	}
	if !reserved {
		reserved = c.socket.TryReserveOutput(ctx, memory)
	}
	if !reserved {
		release()
		return page{Page: mq.Page{Next: from}, lacked: memory}, err
	}
	p.release = release
	return p, err
}

func (b *browser) setPage(p page) {
	if p.release != nil {
		p.expiry = time.AfterFunc(pageLifetime, func() { b.consumer.enqueue(event{call: b.dropMessages}) })
	}
	b.page = p
}

func (b *browser) dropMessages() {
	if len(b.page.Messages) > 0 {
		b.page.Page = mq.Page{Next: b.page.Messages[0].Token.Position()}
	}
}

func (k *Consumer) browse(from int64) (mq.Page, error) {
	return invoke(k.conn.ctx, k.conn, mq.OpBrowseQueue, mq.Consuming.BrowseQueue,
		mq.Browse{Queue: inVHost(k.queue), Owner: k.conn.owner, Selector: k.Selector, From: from})
}

// openBrowser reads the first page, so that a refusal answers the client's request. A later member of a union, and
// a browser of a limited server, keep no messages, and read them when the client can take them.
func (k *Consumer) openBrowser() error {
	browsers := 0
	for other := range k.conn.consumers {
		own := k.parent != nil && other == k.parent.consumer
		if other.Browse && other.parent == nil && !own {
			browsers++
		}
	}
	if browsers >= browsersMax {
		return Errorf(LimitExceeded, "a connection may have %d browsers", browsersMax)
	}
	if err := k.conn.Flush(); err != nil {
		return err
	}
	var from int64
	if k.conn.server.Limited() {
		from = math.MaxInt64 // nothing is there, so this only checks the request
	}
	first, err := k.browse(from)
	later := k.parent != nil && len(k.parent.joined) > 0
	if from > 0 || later && len(first.Messages) > 0 {
		first = mq.Page{}
	}
	k.browser = &browser{consumer: k, page: page{Page: first}}
	if err == nil {
		k.browser.ctx, k.browser.stop = context.WithCancel(k.conn.ctx)
	}
	return err
}
