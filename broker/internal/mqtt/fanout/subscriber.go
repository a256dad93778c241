package fanout

import (
	"math"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A queue takes no more messages at these sizes: normally, and while the broker's budget is used up.
const (
	queueBytes      = 2 << 20
	shortQueueBytes = 16 << 10
)

// These switches treat a queue as full, and a message as too large for the budget.
var (
	fullQueue   = buggify.New("mqtt-full-queue", 16)
	omitMessage = buggify.New("mqtt-omit", 8)
)

// Item is a message for one subscriber, with the combined options of the subscriptions that match.
type Item struct {
	Message         *mqtt.Message
	Ref             state.Ref
	QoS             byte
	Retain          bool
	SubscriptionIDs []uint32
	// Omitted is the size of a message that the budget had no room for, or 0. Message then has only its QoS and its
	// retain flag, and the subscriber's owner reads it when it can be sent.
	Omitted int
}

// Add applies the options of a matching subscription.
func (it *Item) Add(sub *mqtt.Subscription) {
	it.QoS = max(it.QoS, min(it.Message.QoS, sub.QoS))
	it.Retain = it.Retain || it.Message.Retain && sub.RetainAsPublished
	if sub.ID != 0 {
		it.SubscriptionIDs = append(it.SubscriptionIDs, sub.ID)
	}
}

// Start is the state in which a subscriber begins.
type Start struct {
	ClientID, User string
	Subscriptions  []state.Subscription
	Positions      state.Positions
	// Connected has the offsets before which messages at QoS 0 are skipped.
	Connected state.Positions
	// Unreached lists the partitions that Connected lacks, because they had no leader.
	Unreached []api.PartitionID
	// Wake is called under the hub's lock when the queue stops being empty.
	Wake func()
}

// Subscriber is a session or a shared subscription. It gets the messages of each partition once, in order.
type Subscriber struct {
	hub           *Hub
	start         Start
	subscriptions map[string]*subscription
	cursors       map[*feed]*cursor
	stopped       []*cursor // those that wait for room in the queue
	queue         []Item
	bytes         int
	held          int // see Hold
	closed        bool
}

type subscription struct {
	state.Subscription
	of   *Subscriber
	view string
}

// NewSubscriber returns a subscriber that must be closed.
func (h *Hub) NewSubscriber(start Start) *Subscriber {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &Subscriber{hub: h, start: start, subscriptions: map[string]*subscription{}, cursors: map[*feed]*cursor{}}
	s.awaitEnds()
	s.add(start.Subscriptions...)
	s.start.Subscriptions = nil
	return s
}

func (s *Subscriber) add(subs ...state.Subscription) {
	added := map[string]int{}
	for _, sub := range subs {
		s.subscriptions[sub.Filter] = &subscription{sub, s, viewOf(&sub)}
		s.charge(subscriptionBytes(&sub))
		s.hub.tree.Add(sub.Filter, s.subscriptions[sub.Filter])
		added[viewOf(&sub)]++
	}
	for key, n := range added {
		s.hub.enter(key, s, n)
	}
}

func (s *Subscriber) open(f *feed) {
	id, since := f.source.ID, record.Offset(math.MaxInt64)
	for _, sub := range s.subscriptions {
		if sub.view == f.view.named {
			since = min(since, sub.Since[id])
		}
	}
	s.cursors[f] = &cursor{feed: f, of: s, from: max(since, f.base, s.start.Positions[id])}
	f.place(s.cursors[f])
}

// Unsubscribe leaves the messages that are already in the queue.
func (s *Subscriber) Unsubscribe(filter string) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if s.subscriptions[filter] != nil {
		s.remove(filter)
	}
}

func (s *Subscriber) remove(filter string) {
	sub := s.subscriptions[filter]
	s.charge(-subscriptionBytes(&sub.Subscription))
	s.hub.tree.Remove(filter, sub)
	delete(s.subscriptions, filter)
	s.hub.exit(sub.view, s)
}

// Close removes all subscriptions and messages.
func (s *Subscriber) Close() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for filter := range s.subscriptions {
		s.remove(filter)
	}
	for _, id := range s.start.Unreached {
		delete(s.hub.unreached[id], s)
	}
	s.queue = nil
	s.grow(-s.bytes)
	s.Hold(-s.held)
	s.closed = true
}

// Hold adds to the budget the bytes of messages that the subscriber's owner keeps outside the queue. They may be
// negative, and Close returns the rest. The owner must not call Hold, MayHold and Close concurrently.
func (s *Subscriber) Hold(bytes int) {
	if !s.closed {
		s.held += bytes
		s.hub.cfg.queued.Add(int64(bytes))
	}
}

// MayHold reports whether the budget has room for the bytes that are held.
func (s *Subscriber) MayHold() bool {
	return s.held <= shortQueueBytes || !s.hub.cfg.overBudget()
}

func (s *Subscriber) grow(bytes int) {
	s.bytes += bytes
	s.hub.cfg.queued.Add(int64(bytes))
}

func (s *Subscriber) limit() int {
	if s.hub.cfg.overBudget() {
		return shortQueueBytes
	}
	return queueBytes
}

// offer queues a message that matches a subscription, or stops the cursor at it.
func (s *Subscriber) offer(c *cursor, sub *mqtt.Subscription, m *mqtt.Message, at state.Ref) {
	switch last := len(s.queue) - 1; {
	case sub.NoLocal && m.ClientID == s.start.ClientID:
	case last >= 0 && s.queue[last].Ref == at:
		s.queue[last].Add(sub)
	case min(m.QoS, sub.QoS) == 0 && at.Offset < s.start.Connected[at.Partition]:
	case s.bytes >= s.limit(), len(s.queue) > 0 && fullQueue.Fires():
		c.leave()
		c.from, s.stopped = at.Offset, append(s.stopped, c)
	default:
		it := Item{Message: m, Ref: at}
		size := state.MessageBytes(m)
		if size > shortQueueBytes && s.limit() == shortQueueBytes || omitMessage.Fires() {
			it.Message, it.Omitted = &mqtt.Message{QoS: m.QoS, Retain: m.Retain}, size
		}
		s.queue = append(s.queue, it)
		s.queue[last+1].Add(sub)
		s.grow(state.MessageBytes(it.Message))
		if last < 0 {
			s.start.Wake()
		}
	}
}

// Take removes messages from the queue while accept, which runs under the hub's lock, returns true.
func (s *Subscriber) Take(accept func(*Item) bool) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for len(s.queue) > 0 && accept(&s.queue[0]) {
		s.grow(-state.MessageBytes(s.queue[0].Message))
		s.queue[0], s.queue = Item{}, s.queue[1:]
	}
	if len(s.queue) == 0 {
		s.queue = nil
	}
	if s.bytes <= s.limit()/4 {
		for _, c := range s.stopped {
			c.feed.place(c)
		}
		s.stopped = nil
	}
}

// Restore gives the first item its omitted message, which is nil if the log no longer has it.
func (s *Subscriber) Restore(at state.Ref, m *mqtt.Message) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if len(s.queue) > 0 && s.queue[0].Ref == at {
		it := &s.queue[0]
		s.grow(state.MessageBytes(m) - state.MessageBytes(it.Message))
		it.Message, it.Omitted = m, 0
	}
}

// Positions returns the offsets before which all matching messages have been taken.
func (s *Subscriber) Positions() state.Positions {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	return s.positions()
}

func (s *Subscriber) positions() state.Positions {
	p := state.Positions{}
	for f, c := range s.cursors {
		p[f.source.ID] = c.position()
	}
	for i := range s.queue {
		at := s.queue[i].Ref
		p[at.Partition] = min(p[at.Partition], at.Offset)
	}
	return p
}
