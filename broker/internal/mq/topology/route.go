package topology

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	// maxSteps limits the work for one message. A step is a word of a key, a node of a trie, a binding, a step of a
	// selector, or bytesPerStep of headers.
	maxSteps     = 4_000_000
	bytesPerStep = 32
	// lockSteps is the work after which a walk lets the copy change.
	lockSteps = 4096
	// maxReused is the size up to which a walk's maps are reused. Clearing one takes time in proportion to its greatest
	// size.
	maxReused = 256
)

// walk is the breadth-first search for one message's queues.
//
// While a change of the copy waits for the lock, so do all other readers. A walk therefore evaluates headers and
// selectors without the lock, and otherwise releases the lock every lockSteps. It follows each binding that exists
// from its start to its end, and may or may not follow one that is added or removed meanwhile.
type walk struct {
	topology *Topology
	message  *mq.Message
	keys     []string
	out      []mq.Destination
	hops     []hop
	seen     map[any]struct{}    // exchanges and lists of bindings
	queues   map[string]struct{} // the names in out
	steps    int
	unlockAt int // in steps
	walkOptions

	requestedDelay time.Duration // applies from a delayed-message exchange on
	delayed        bool          // such an exchange has applied it

	// These describe the exchange that is being matched.
	delay      time.Duration
	candidates []*binding
	words      []string
	suffixes   map[*trie]int // for a "#" node, the suffixes shorter than this have been tried

	// byName: the search has reached the default exchange, with this delay.
	byName      bool
	byNameDelay time.Duration

	defaultExchange *exchange // nil unless a queue of the copy was found by name
}

// walkOptions are zero for a walk that begins at the message's exchange and goes all the way.
type walkOptions struct {
	preview    *mq.Preview // gets the hops, for Explain
	delayQueue *mq.Queue   // gets the message in place of the queues behind a delayed-message exchange
	resumeAt   string      // the exchange at which the walk begins, for Resume
}

type hop struct {
	exchange *exchange
	delay    time.Duration
}

var walks = sync.Pool{New: func() any {
	return &walk{seen: map[any]struct{}{}, queues: map[string]struct{}{}, suffixes: map[*trie]int{}}
}}

func (w *walk) release() {
	if max(len(w.seen), len(w.queues)) <= maxReused {
		clear(w.seen)
		clear(w.queues)
		*w = walk{keys: w.keys[:0], hops: w.hops[:0], words: w.words[:0], candidates: w.candidates[:0], seen: w.seen,
			queues: w.queues, suffixes: w.suffixes}
		walks.Put(w)
	}
}

// Route implements mq.Directory.
func (t *Topology) Route(
	ctx context.Context, vhost string, m *mq.Message, internal bool, to []mq.Destination,
) ([]mq.Destination, error) {
	to, _, err := t.trace(ctx, vhost, m, internal, to, walkOptions{})
	return to, err
}

// Trace implements mq.Directory.
func (t *Topology) Trace(
	ctx context.Context, vhost string, m *mq.Message, internal bool, to []mq.Destination,
) ([]mq.Destination, mq.Passage, error) {
	out, via, err := t.trace(ctx, vhost, m, internal, to, walkOptions{})
	if err != nil || !via.Delayed {
		return out, via, err
	}
	if slices.ContainsFunc(out[len(to):], func(d mq.Destination) bool { return t.isReadOnly(d.Queue.Topic) }) {
		return out, via, nil // the mirror refuses the message while its publisher can be told
	}
	q, err := t.delayQueue(ctx, vhost)
	if err != nil {
		return to, mq.Passage{}, err
	}
	if q == nil {
		return out, via, nil
	}
	viaTopics := via.ViaTopics // by the present bindings, so that a publisher learns of a denial
	out, via, err = t.trace(ctx, vhost, m, internal, to, walkOptions{delayQueue: q})
	via.ViaTopics = via.ViaTopics || viaTopics
	for i := len(to); i < len(out); i++ {
		out[i].ViaTopics = via.ViaTopics
	}
	return out, via, err
}

// Resume implements mq.Directory. It does not enter mq.TopicExchange if the Hold of the message denies that.
func (t *Topology) Resume(ctx context.Context, exchange mq.Name, m *mq.Message) ([]mq.Destination, mq.Passage, error) {
	return t.trace(ctx, exchange.VHost, m, true, nil, walkOptions{resumeAt: exchange.Name})
}

func (t *Topology) trace(
	ctx context.Context, vhost string, m *mq.Message, internal bool, to []mq.Destination, options walkOptions,
) ([]mq.Destination, mq.Passage, error) {
	if m.Exchange != "" {
		if err := t.current(ctx, vhost); err != nil {
			return to, mq.Passage{}, err
		}
	}
	out, passage, err := t.routeByCopy(ctx, vhost, m, internal, to, options)
	if m.Exchange != "" && len(out) > len(to)+1 {
		out = out[:len(to)+len(withoutStandbyQueues(t.route.Metadata.Latest(), out[len(to):]))]
	}
	return out, passage, err
}

func (t *Topology) routeByCopy(
	ctx context.Context, vhost string, m *mq.Message, internal bool, to []mq.Destination, options walkOptions,
) ([]mq.Destination, mq.Passage, error) {
	w := walks.Get().(*walk)
	defer w.release()
	w.topology, w.message, w.out, w.byName, w.walkOptions = t, m, to, m.Exchange == "", options
	err := w.collectKeys()
	if err == nil && !w.byName {
		err = w.search(mq.Name{VHost: vhost, Name: cmp.Or(w.resumeAt, m.Exchange)}, internal)
	}
	viaTopics := len(w.hops) > 1 && slices.ContainsFunc(w.hops, isTopicExchange)
	if err == nil && w.byName {
		err = w.findByName(ctx, vhost, internal)
	}
	if err != nil {
		return to, mq.Passage{}, err
	}
	for i := len(to); viaTopics && i < len(w.out); i++ {
		w.out[i].ViaTopics = true
	}
	passage := w.passage()
	passage.Meter, passage.ViaTopics, passage.Delayed = w.meter(vhost), viaTopics, w.delayed
	return w.out, passage, nil
}

func isTopicExchange(h hop) bool { return h.exchange.Name.Name == mq.TopicExchange }

func (w *walk) collectKeys() error {
	w.keys = append(w.keys, w.message.RoutingKey)
	for _, header := range [...]string{"CC", "BCC"} {
		list, _ := w.message.Headers[header].([]any)
		for _, value := range list {
			key, ok := value.(string)
			if len(key) > mq.MaxName || len(list) > mq.MaxExtraKeys {
				return mq.Refuse(mq.PreconditionFailed, "the header %s may have %d routing keys of %d bytes each", header,
					mq.MaxExtraKeys, mq.MaxName)
			}
			if ok {
				w.keys = append(w.keys, key)
			}
		}
	}
	return nil
}

func (w *walk) search(start mq.Name, internal bool) error {
	if w.resumeAt == "" {
		w.requestedDelay = w.message.RequestedDelay()
	}
	w.lock()
	defer w.topology.mu.RUnlock()
	if w.enter(start); len(w.hops) == 0 {
		return notFound("exchange", start)
	}
	if w.hops[0].exchange.Internal && !internal {
		return mq.Refuse(mq.AccessRefused, "cannot publish to internal %s", subject{"exchange", start})
	}
	for i := 0; i < len(w.hops); i++ {
		w.cross(w.hops[i])
		if w.exhausted() {
			return errTooManySteps(start, internal)
		}
	}
	return nil
}

// errTooManySteps reports a dead letter as one without a route, so that it waits and does not fail the others.
func errTooManySteps(start mq.Name, deadLetter bool) error {
	if deadLetter {
		return fmt.Errorf("%w within %d steps", mq.ErrNoRoute, maxSteps)
	}
	return mq.Refuse(mq.PreconditionFailed,
		"routing takes more than %d steps: use fewer routing keys, or simpler bindings of %s",
		maxSteps, subject{"exchange", start})
}

// cross follows the matching bindings of one exchange.
func (w *walk) cross(h hop) {
	x := h.exchange
	w.delay, w.candidates = h.delay, w.candidates[:0]
	w.advance(1)
	if x.Type == delayed && w.requestedDelay > 0 {
		w.delay, w.delayed = w.requestedDelay, true
		if w.delayQueue != nil {
			hold := &mq.Hold{Exchange: x.Name.Name, UsesCC: w.message.Headers["CC"] != nil}
			w.out = append(w.out, mq.Destination{Queue: w.delayQueue, Delay: w.delay, Hold: hold})
			return
		}
	}
	x.matcher.match(w)
	w.narrow(x)
	if w.preview != nil {
		w.explain(x)
	}
	for _, b := range w.candidates {
		w.advance(1)
		w.follow(b)
	}
	if len(w.candidates) == 0 && x.alternate != nil {
		w.enter(mq.Name{VHost: x.Name.VHost, Name: *x.alternate})
	}
}

// narrow evaluates headers and selectors, without the lock.
func (w *walk) narrow(x *exchange) {
	n, narrows := x.matcher.(narrower)
	w.topology.mu.RUnlock()
	defer w.lock()
	if narrows {
		n.narrow(w)
	}
	w.keep(w.admits)
}

// keep removes the candidates that fail a test.
func (w *walk) keep(test func(*binding) bool) {
	w.candidates = slices.DeleteFunc(w.candidates, func(b *binding) bool { return w.exhausted() || !test(b) })
}

func (w *walk) lock() {
	w.topology.mu.RLock()
	w.unlockAt = w.steps + lockSteps
}

// advance counts steps that are taken with the lock. It lets a waiting change of the copy go first.
func (w *walk) advance(steps int) {
	w.steps += steps
	if w.steps >= w.unlockAt {
		w.topology.mu.RUnlock()
		w.lock()
	}
}

func (w *walk) exhausted() bool { return w.steps > maxSteps }

// follow goes to the queue or exchange that was bound, and never to a later one with its name. It leaves out an
// mq.Scheduler, which would route the message again.
func (w *walk) follow(b *binding) {
	name := b.destination()
	if b.ToExchange {
		if !b.removed || b.lastExchange == w.topology.exchanges[name] {
			w.enter(name)
		}
	} else if q := w.topology.queues[name].Queue; q != nil && q.ID == b.queue && !q.IsScheduler() {
		w.reach(q, w.delay)
	}
}

// reach adds a queue to the destinations, unless it is nil or among them.
func (w *walk) reach(q *mq.Queue, delay time.Duration) {
	if q == nil {
		return
	}
	if _, reached := w.queues[q.Name.Name]; !reached {
		w.queues[q.Name.Name] = struct{}{}
		w.out = append(w.out, mq.Destination{Queue: q, Delay: delay})
	}
}

func (w *walk) enter(name mq.Name) {
	if h := w.message.Hold; h != nil && h.DeniesTopics && name.Name == mq.TopicExchange {
		return
	}
	if name.Name == "" {
		w.byName, w.byNameDelay = true, w.delay
	} else if x := w.topology.exchanges[name]; x != nil && w.first(x) {
		w.hops = append(w.hops, hop{x, w.delay})
	}
}

func (w *walk) first(object any) bool {
	before := len(w.seen)
	w.seen[object] = struct{}{}
	return len(w.seen) > before
}

// findByName is the default exchange. A dead letter has no route to a subscription, nor to a stream that AMQP cannot
// write to.
func (w *walk) findByName(ctx context.Context, vhost string, deadLetter bool) error {
	for _, key := range w.keys {
		q, err := w.destination(ctx, mq.Name{VHost: vhost, Name: key})
		if deadLetter && q.Queue != nil && mq.RefusalOf(err) == mq.PreconditionFailed {
			continue
		}
		if err != nil {
			return err
		}
		if q.Queue != nil && q.IsScheduler() && (deadLetter || w.message.Exchange != "") {
			continue // no ACL has been checked for this name
		}
		if q.Queue != nil && key == mq.DelayQueue && q.IsScheduler() {
			continue // as in RabbitMQ, which has no such queue
		}
		if q.Queue != nil && q.Subscription != "" {
			if deadLetter {
				continue
			}
			return takesNoMessages(q.Queue)
		}
		if q.Queue != nil && w.message.Exchange != "" && w.topology.closedToAlternates(q.Queue) {
			continue
		}
		w.defaultExchange = q.defaultExchange
		w.reach(q.Queue, w.byNameDelay)
	}
	return nil
}

// closedToAlternates reports whether the default exchange leaves a queue out when it is an alternate exchange. Outside
// the default virtual host, a RabbitMQ permission is enough to make it one.
func (t *Topology) closedToAlternates(q *mq.Queue) bool {
	return tenancy.Local(q.Name.VHost) != mq.DefaultVHost && t.needsACL(q)
}

// needsACL reports whether no RabbitMQ permission covers the topic of a queue.
func (t *Topology) needsACL(q *mq.Queue) bool {
	stored := t.topicOf(q.Topic)
	return q.IsPlainTopic() || stored != nil && topicrules.StoresMQTT(stored.Name, stored.Settings)
}
