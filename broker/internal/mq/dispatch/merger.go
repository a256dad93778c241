package dispatch

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// merger presents the parts of a queue to a front end as one consumer. It has a Pull consumer at each part, and passes
// their messages on within the client's prefetch count and credit. merge.go has the steps.
//
// The front end holds the consumer of part 0, whose exported methods call the merger. So a consumer keeps its identity
// when its queue grows beyond one partition.
type merger struct {
	d        *Dispatcher
	queue    *mq.Queue
	first    *consumer
	receiver mq.Receiver
	news     chan struct{}
	done     chan struct{} // closed when the receiver gets no more deliveries

	mu        sync.Mutex
	info      mq.ConsumerInfo // as the client has asked
	feeds     []*feed         // by partition
	unsettled int             // messages that the client holds
	unwritten []unwritten     // in the order of delivery
	stopped   bool
	reason    string // for Receiver.Cancelled, unless the client has stopped the consumer
	schedule
	clientFlow
}

// unwritten is the size of consecutive deliveries from one feed that the front end has not written yet.
type unwritten struct {
	feed  *feed
	bytes int
}

// newMerger takes over the client's side of a consumer of part 0. If the consumer is registered, the caller must hold
// its proxy's locks.
func newMerger(d *Dispatcher, q *mq.Queue, c *consumer) *merger {
	m := &merger{
		d: d, queue: q, first: c, receiver: c.receiver, info: c.info, unsettled: len(c.held),
		news: make(chan struct{}, 1), done: make(chan struct{}),
	}
	m.clientFlow = clientFlow{
		passed: int64(c.sent - c.bounced), allowed: int64(c.limit) - int64(c.bounced), deferred: c.deferred,
		drained: c.drained, drainAsked: c.drained != nil,
	}
	f := m.addFeed(c)
	f.received = m.passed
	if c.unwritten.Size > 0 {
		m.unwritten = []unwritten{{f, c.unwritten.Size}}
	}
	c.merger, c.limit, c.deferred, c.drained = m, c.sent, nil, nil
	return m
}

func (m *merger) addFeed(c *consumer) *feed {
	f := &feed{m: m, c: c}
	c.receiver, c.info.Pull = f, true
	m.feeds = append(m.feeds, f)
	m.needsCredit(f)
	return f
}

// extend registers the consumer at the parts below n. It does not wait for their homes, so that a partition without a
// leader does not stop the others.
func (m *merger) extend(n int32) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := int32(len(m.feeds)); i < n && !m.stopped; i++ {
		c := &consumer{phase: joining, info: m.info, receiver: m.receiver, reserve: m.first.reserve}
		m.first.locked(func() { c.rank = m.first.rank }) // so all parts choose the same Sole consumer
		if err := m.d.cfg.Directory.Reserve(c.info.Owner, c.bytes()); err != nil {
			return err
		}
		m.addFeed(c)
		m.d.add(m.queue.Part(i), c)
		wake.Up(m.news)
	}
	return nil
}

// eachPart calls visit with the tokens of each feed that has any. It needs mu.
func (m *merger) eachPart(tokens []mq.Token, visit func(*feed, []mq.Token)) {
	byPartition := func(a, b mq.Token) int { return cmp.Compare(a.Partition, b.Partition) }
	if !slices.IsSortedFunc(tokens, byPartition) {
		tokens = slices.SortedStableFunc(slices.Values(tokens), byPartition)
	}
	for len(tokens) > 0 {
		n, partition := 1, tokens[0].Partition
		for n < len(tokens) && tokens[n].Partition == partition {
			n++
		}
		if partition >= 0 && int(partition) < len(m.feeds) {
			visit(m.feeds[partition], tokens[:n])
		}
		tokens = tokens[n:]
	}
}

func (m *merger) settle(verb mq.Verb, tokens []mq.Token) {
	defer wake.Up(m.news)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.eachPart(tokens, func(f *feed, tokens []mq.Token) {
		f.c.locked(func() { m.unsettled -= f.c.settle(verb, tokens) })
		if requeues(verb) {
			m.rewind(f)
		}
	})
}

func (m *merger) written(bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for bytes > 0 && len(m.unwritten) > 0 {
		u := &m.unwritten[0]
		n := min(bytes, u.bytes)
		u.feed.c.locked(func() { u.feed.c.written(n) })
		bytes -= n
		u.bytes -= n
		if u.bytes == 0 {
			m.unwritten = m.unwritten[1:]
		}
	}
}

func (m *merger) setPrefetch(n int) {
	defer wake.Up(m.news)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.info.Prefetch = n
	for _, f := range m.feeds {
		f.c.locked(func() { f.c.setPrefetch(n) })
	}
}

func (m *merger) consumers() []*consumer {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := make([]*consumer, len(m.feeds))
	for i, f := range m.feeds {
		list[i] = f.c
	}
	return list
}

func (m *merger) flush(ctx context.Context) (err error) {
	for _, c := range m.consumers() {
		err = cmp.Or(err, c.flush(ctx))
	}
	return err
}

func (m *merger) beginCommit(tokens []mq.Token) (held bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := 0
	m.eachPart(tokens, func(f *feed, tokens []mq.Token) {
		f.c.locked(func() { held = f.c.beginCommit(tokens) })
		if held {
			found += len(tokens)
		}
	})
	return found == len(tokens)
}

func (m *merger) endCommit(tokens []mq.Token) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.eachPart(tokens, func(f *feed, tokens []mq.Token) {
		f.c.locked(func() { f.c.committing -= len(tokens) })
	})
}

// cancel ends part 0 last. That part may then delete the queue, and must find the others' rejections stored.
func (m *merger) cancel(ctx context.Context) (err error) {
	m.stop("")
	others := m.consumers()[1:]
	for _, c := range others {
		c.cancel()
	}
	for _, c := range others {
		err = cmp.Or(err, c.awaitEnd(ctx))
		if m.queue.AutoDelete {
			err = cmp.Or(err, c.awaitStored(ctx))
		}
	}
	m.first.cancel()
	err = cmp.Or(err, m.first.awaitEnd(ctx))
	return cmp.Or(err, m.d.await(context.WithoutCancel(ctx), m.done))
}

// fail cancels the consumer at all parts, and tells the receiver why.
func (m *merger) fail(reason string) {
	m.stop(reason)
	for _, c := range m.consumers() {
		c.locked(func() {
			if strings.HasPrefix(reason, mq.TimedOut) && len(c.held) > 0 {
				c.revoked = true
				c.release(mq.Requeue)
			}
			c.sendCancel()
		})
	}
}

// stop ends the deliveries to the receiver, and returns the messages that it has not seen.
func (m *merger) stop(reason string) {
	defer wake.Up(m.news)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return
	}
	m.stopped, m.reason = true, reason
	for _, f := range m.feeds {
		f.returnWaiting()
	}
}
