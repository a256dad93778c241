package jms

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const (
	// browsersMax is the limit on the browsers of a connection. Each holds up to one page, even if it is a union.
	browsersMax = 64
	// drainsMax is the limit on the unanswered drains of a browser.
	drainsMax = 1024
)

// browser lists a queue for its Consumer. It belongs to the writer.
type browser struct {
	consumer *Consumer
	page     mq.Page
	failure  error
	fetching bool
	ended    bool
	finished bool // it has ended, and the handler retains none of its messages
	drains   []func()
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
	}
	var retained int
	k.conn.locked(func() { retained = k.retained })
	switch {
	case len(b.page.Messages) > 0, b.fetching, b.ended:
	case b.page.End || b.failure != nil:
		b.ended, b.page = true, mq.Page{}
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
	k, c, from := b.consumer, b.consumer.conn, b.page.Next
	b.fetching = true
	c.workers.Go(func() {
		var page mq.Page
		var err error
		server.Pause(c.ctx, c.broker.Throttled(api.UsesFetch))
		panicked := c.server.Panics.Run(c.server.Name, "browse", func() { page, err = k.browse(from) })
		k.enqueue(event{call: func() { b.page, b.failure, b.fetching = page, cmp.Or(panicked, err), false }})
	})
}

func (k *Consumer) browse(from int64) (mq.Page, error) {
	return invoke(k.conn.ctx, k.conn, mq.OpBrowseQueue, mq.Consuming.BrowseQueue,
		mq.Browse{Queue: inVHost(k.queue), Owner: k.conn.owner, Selector: k.Selector, From: from})
}

// openBrowser reads the first page, so that a refusal answers the client's request. A later member of a union
// keeps no messages, and reads them again in its turn.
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
	page, err := k.browse(0)
	if k.parent != nil && len(k.parent.joined) > 0 && len(page.Messages) > 0 {
		page = mq.Page{}
	}
	k.browser = &browser{consumer: k, page: page}
	return err
}
