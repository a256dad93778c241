package queues

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// view is the leadership of one topic at some time. Waiting receivers watch a view instead of the whole metadata, so a
// change elsewhere does not wake them.
type view struct {
	topic   *metadata.Topic // nil if there is none
	leaders []api.BrokerID
	terms   []leaderTerm // of the partitions that this broker serves
	changed <-chan struct{}
}

// views has the current views of the topics on which receivers wait.
type views struct {
	mu sync.Mutex
	by map[string]*heldView
}

type heldView struct {
	view
	end  chan struct{}
	used time.Time
}

func (q *Queues) readView(topic string) view {
	v := view{topic: q.route.Metadata.Latest().Topic(topic), leaders: q.route.LeadersOf(topic)}
	list, _ := q.ledHere(topic) // fails if this broker leads none
	for _, p := range list {
		term, _ := p.Term() // 0 if it has just ended
		v.terms = append(v.terms, leaderTerm{p.id, term})
	}
	return v
}

// viewOf may lag for a moment. Then its channel is about to be closed.
func (q *Queues) viewOf(topic string) view {
	q.views.mu.Lock()
	defer q.views.mu.Unlock()
	h := q.views.by[topic]
	if h == nil {
		changed := q.route.Metadata.Changed()
		h = &heldView{view: q.readView(topic), end: make(chan struct{})}
		if h.topic == nil {
			return view{changed: changed}
		}
		h.changed, q.views.by[topic] = h.end, h
	}
	h.used = time.Now()
	return h.view
}

// checkView ends a view that is out of date or no longer used.
func (q *Queues) checkView(topic string) {
	q.views.mu.Lock()
	defer q.views.mu.Unlock()
	h := q.views.by[topic]
	if h == nil {
		return
	}
	now := q.readView(topic)
	if now.topic != h.topic || !slices.Equal(now.leaders, h.leaders) || !slices.Equal(now.terms, h.terms) ||
		time.Since(h.used) > 2*readyWaitMax {
		delete(q.views.by, topic)
		close(h.end)
	}
}

func (v *views) topics() []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Sorted(maps.Keys(v.by))
}

// watchViews passes each change of metadata or leadership to the receivers that it concerns, until the broker stops.
func (q *Queues) watchViews() {
	tick := time.NewTicker(readyWait)
	defer tick.Stop()
	changed, routes := q.route.Metadata.Changed(), q.route.Wait()
	state := q.route.Metadata.Latest()
	for {
		select {
		case <-changed:
			old := state
			changed = q.route.Metadata.Changed()
			state = q.route.Metadata.Latest()
			_ = q.route.Contain("queue wait", func() { q.spreadChanges(old, state) })
			continue
		case <-routes:
			routes = q.route.Wait()
		case <-tick.C:
		case <-q.route.Context.Done():
			return
		}
		for _, topic := range q.views.topics() {
			_ = q.route.Contain("queue wait", func() { q.checkView(topic) })
		}
	}
}

func (q *Queues) spreadChanges(old, s *metadata.State) {
	for before, after := range s.ChangedTopics(old) {
		q.checkView(cmp.Or(after, before).Name)
	}
	for group := range s.ChangedGroups(old) {
		topics := []string{old.SubscribedTopic(old.Group(group)[api.SubscriptionTopic]),
			s.SubscribedTopic(s.Group(group)[api.SubscriptionTopic])}
		if topics[0] == "" && topics[1] == "" { // the settings apply in any topic
			topics = q.views.topics()
		}
		for _, topic := range topics {
			q.lookouts.wakeAll(api.QueueRef{Queue: topic, Subscription: group})
		}
	}
}
