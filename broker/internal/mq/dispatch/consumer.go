package dispatch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// consumer is a consumer, or one get, at the broker of its connection. The proxy's mutex guards it.
type consumer struct {
	p        *proxy
	id       uint64
	info     mq.ConsumerInfo
	receiver mq.Receiver // nil for a get
	merger   *merger     // at part 0 of a queue with several partitions
	phase    phase
	rank     uint64
	muted    bool // the receiver gets no more calls
	closing  bool // it is exclusive, and the settlements of all its messages follow its cancellation

	answered chan struct{} // closed when refusal and got are set
	refusal  *mq.Error
	got      mq.Got
	done     chan struct{} // closed in phase ended

	held    map[mq.Token]time.Time // with the time of delivery
	oldest  time.Time              // no held message is older
	settled uint64                 // the number of its last settlement
	revoked bool                   // it has lost locks since the last Flush

	revokedAt  time.Time
	committing int // held tokens that are in a commit
	excused    int // claimed tokens that a commit may have removed before the home saw the claim

	window     int          // 0 while it is paused for lack of memory
	unwritten  mq.Unwritten // what the receiver holds
	unreported int          // bytes that are written, which the home does not know yet
	returned   uint64       // the number of the last settlement that returned messages for lack of memory
	meanSize   int          // of the last deliveries, or 0

	pace         pace
	inFastBudget bool

	reserve     mq.Reserve    // may be nil
	reservation *reservation  // may be nil
	lacked      int           // the memory of the message for which the consumer is paused, or 0
	unusedWait  time.Duration // see unusedMin

	groups groupSet
	puller
}

// bytes is what a consumer is charged for its memory in the front end, here and at its home.
func (c *consumer) bytes() int {
	const consumerBytes, getBytes, selectorCopies = 2048, 1536, 3
	if c.receiver == nil {
		return getBytes
	}
	return consumerBytes + len(c.info.Tag) + selectorCopies*len(c.info.Selector)
}

// locked runs f with the proxy's mutex held.
func (c *consumer) locked(f func()) {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	f()
}

// unlessMerged is locked for a call from the front end. If the consumer has a merger, it returns that instead.
func (c *consumer) unlessMerged(f func()) *merger {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	if c.merger == nil {
		f()
	}
	return c.merger
}

func (c *consumer) registration() registration {
	c.unreported, c.excused = 0, c.committing
	return registration{
		id: c.id, phase: c.phase, info: c.info, rank: c.rank, unwritten: c.unwritten.Size, window: c.window,
		tokens: slices.Collect(maps.Keys(c.held)), groups: c.copyGroups(), flow: c.flow,
	}
}

func (c *consumer) receive(f *frame) {
	switch f.kind {
	case kindRegistered:
		c.rank, c.info.Active = f.number, f.active
		if c.phase == joining {
			c.phase = consuming
			c.answer(nil)
		}
	case kindDeliver:
		c.deliver(f)
	case kindDrained:
		if f.number == c.drain {
			c.endDrain()
		}
	case kindRevoked:
		c.revoked, c.revokedAt = c.revoked || f.number == 0 || f.number > uint64(c.excused), time.Now()
		if c.revoked {
			c.p.d.lostLocks.Do(c.warnRevoked)
		}
	case kindEnded:
		c.end(f.refusal)
	}
}

// warnRevoked tells the operator, because most acknowledgements have no response.
func (c *consumer) warnRevoked() {
	name := c.p.queue.Name
	c.p.d.route.Logger.Warn("a consumer has lost the locks of its messages, so their acknowledgements have no effect",
		"vhost", name.VHost, "queue", name.Name)
}

func (c *consumer) answer(refusal *mq.Error) {
	if !isClosed(c.answered) {
		c.refusal = refusal
		close(c.answered)
	}
}

func (c *consumer) deliver(f *frame) {
	deliveries := f.deliveries
	c.sent += uint64(len(deliveries))
	if c.muted {
		c.sendSettlement(mq.Return, tokensOf(deliveries))
		return
	}
	if c.receiver != nil {
		deliveries = c.charge(deliveries)
	}
	if len(deliveries) == 0 {
		return
	}
	c.copyBodies(deliveries)
	deliveries = forClients(c.p.queue, deliveries)
	if c.held == nil {
		c.held = map[mq.Token]time.Time{}
	}
	now := time.Now()
	for i := range deliveries {
		c.held[deliveries[i].Token] = now
	}
	if c.receiver == nil {
		c.got = mq.Got{Delivery: deliveries[0], Ready: int64(f.number)}
		c.end(nil)
		return
	}
	c.noteGroups(deliveries)
	c.p.calls = append(c.p.calls, func() { c.receiver.Deliver(c, deliveries) })
}

// forClients completes deliveries from a queue's home. It does not change its argument, which a local home has made.
func forClients(q *mq.Queue, deliveries []mq.Delivery) []mq.Delivery {
	changes := func(d mq.Delivery) bool { return d.Count > 1 || d.Message.AsPublished() != d.Message }
	if !slices.ContainsFunc(deliveries, changes) {
		return deliveries
	}
	out := slices.Clone(deliveries)
	for i, d := range out {
		out[i].Message, out[i].Counted = d.Message.AsPublished(), d.Count > 1 && q.CountsDeliveries()
	}
	return out
}

func (c *consumer) end(why *mq.Error) {
	unawaited := c.phase == joining && c.p.queue.Partition > 0 // see merger.extend
	if why != nil && (c.phase == consuming || unawaited) {
		c.notifyCancelled(why.Text)
	}
	c.answer(why)
	if c.phase != ended {
		c.phase = ended
		close(c.done)
	}
	if c.unwritten.Size == 0 {
		c.endReservation()
	}
	c.endDrain()
	c.p.retire(c)
}

func (c *consumer) notifyCancelled(reason string) {
	if c.receiver != nil && !c.muted {
		c.p.calls = append(c.p.calls, func() { c.receiver.Cancelled(reason) })
	}
}

// Settle implements mq.Settler. It ignores tokens that the consumer does not hold.
func (c *consumer) Settle(verb mq.Verb, tokens ...mq.Token) {
	if m := c.unlessMerged(func() { c.settle(verb, tokens) }); m != nil {
		m.settle(verb, tokens)
	}
}

// settle returns the number of tokens that the consumer held.
func (c *consumer) settle(verb mq.Verb, tokens []mq.Token) int {
	held := make([]mq.Token, 0, len(tokens))
	for _, t := range tokens {
		if _, ok := c.held[t]; ok {
			delete(c.held, t)
			held = append(held, t)
		}
	}
	c.sendSettlement(verb, held)
	return len(held)
}

func (c *consumer) sendSettlement(verb mq.Verb, tokens []mq.Token) {
	if len(tokens) == 0 {
		return
	}
	p := c.p
	if verb == mq.Nack && p.d.route.Metadata.Level() < feature.QueuePolicies {
		verb = mq.Requeue // older brokers do not know the verb
	}
	p.settled++
	c.settled = p.settled
	s := settlement{number: p.settled, consumer: c.id, verb: verb, tokens: tokens}
	p.unstored = append(p.unstored, s)
	p.send(frame{kind: kindSettle, settlements: []settlement{s}})
}

// Flush implements mq.Settler. It fails if the consumer has lost locks, because its settlements may have had no effect.
func (c *consumer) Flush(ctx context.Context) error {
	if m := c.unlessMerged(func() {}); m != nil {
		return m.flush(ctx)
	}
	return c.flush(ctx)
}

func (c *consumer) awaitStored(ctx context.Context) error {
	var number uint64
	c.locked(func() { number = c.settled })
	return c.p.flush(ctx, number)
}

func (c *consumer) flush(ctx context.Context) error {
	if err := c.awaitStored(ctx); err != nil {
		return err
	}
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	if !c.revoked {
		return nil
	}
	c.revoked = len(c.held) > 0
	return mq.Refuse(mq.PreconditionFailed, "messages of queue '%s' were requeued before they were acknowledged",
		c.p.queue.Name.Name)
}

// SetPrefetch implements mq.Consumer.
func (c *consumer) SetPrefetch(n int) {
	n = min(max(n, 0), prefetchMax)
	if m := c.unlessMerged(func() { c.setPrefetch(n) }); m != nil {
		m.setPrefetch(n)
	}
}

func (c *consumer) setPrefetch(n int) {
	c.info.Prefetch = n
	c.p.send(frame{kind: kindPrefetch, consumer: c.id, number: uint64(c.info.Prefetch)})
}

// Cancel implements mq.Consumer. Even if it fails, no more deliveries follow, and the home learns of it later.
func (c *consumer) Cancel(ctx context.Context) error {
	ctx, cancel := c.p.d.route.Deadline(ctx)
	defer cancel()
	if m := c.unlessMerged(c.sendCancel); m != nil {
		return m.cancel(ctx)
	}
	return c.awaitEnd(ctx)
}

// CancelForClose implements mq.Consumer.
func (c *consumer) CancelForClose(ctx context.Context) error {
	if m := c.unlessMerged(c.markClosing); m != nil {
		for _, part := range m.consumers() {
			part.locked(part.markClosing)
		}
	}
	return c.Cancel(ctx)
}

func (c *consumer) markClosing() { c.closing = c.info.Exclusive }

func (c *consumer) awaitEnd(ctx context.Context) error {
	err := c.p.d.await(ctx, c.done)
	c.p.notifying(func() { c.muted = c.muted || err != nil }) // also waits for a delivery in progress
	return err
}

func (c *consumer) cancel() { c.locked(c.sendCancel) }

func (c *consumer) sendCancel() {
	if c.phase != ended && c.phase != cancelling {
		c.phase = cancelling
		c.p.send(c.cancellation())
	}
}

func (c *consumer) cancellation() frame {
	return frame{kind: kindCancel, consumer: c.id, active: c.closing}
}

// release cancels the consumer and gives up its messages.
func (c *consumer) release(verb mq.Verb) {
	c.muted = true
	c.markClosing()
	c.sendCancel()
	c.sendSettlement(verb, slices.Collect(maps.Keys(c.held)))
	c.held = nil
}

// checkTimeout releases a consumer that has held a message for too long.
func (c *consumer) checkTimeout(timeout time.Duration) {
	if len(c.held) == 0 || c.info.NoAck || time.Since(c.oldest) < timeout {
		return
	}
	c.oldest = slices.MinFunc(slices.Collect(maps.Values(c.held)), time.Time.Compare)
	if time.Since(c.oldest) >= timeout {
		c.notifyCancelled(fmt.Sprintf("%s on channel %d timed out. Timeout value used: %d ms",
			mq.TimedOut, c.info.Channel, timeout.Milliseconds()))
		c.revoked = true
		c.release(mq.Requeue)
	}
}

func sizeOf(deliveries []mq.Delivery) (bytes int) {
	for i := range deliveries {
		bytes += deliveries[i].Size
	}
	return bytes
}

func tokensOf(deliveries []mq.Delivery) []mq.Token {
	tokens := make([]mq.Token, len(deliveries))
	for i := range deliveries {
		tokens[i] = deliveries[i].Token
	}
	return tokens
}
