package dispatch

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// key identifies a subscription in its partition. Only a non-durable one has a user.
type key struct {
	name string
	user pulsar.User
}

// subscription has a dispatcher goroutine while it has consumers. Methods need mu, unless they take it.
type subscription struct {
	leader *leader
	key
	durable bool
	news    chan struct{} // wakes the dispatcher

	mu             sync.Mutex
	properties     []byte // changes under leader.control too
	acked, unsaved cursor.Set
	keepUntil      time.Time // of a non-durable subscription without consumers
	charged        int64     // bytes, to the leader's account: see recharge
	counters       pulsar.Counters
	meter          rate.Meter
	newlyAcked     int64 // counts the offsets that acknowledge has added, for whatever reason

	pending pending

	pages        cursor.Pages
	pagesSize    int64
	pagesDueMs   int64 // no page is due earlier
	unsavedSpans map[record.Offset]bool
	pager        pager

	kind      pulsar.Type
	typed     bool        // a consumer has set kind
	consumers []*consumer // in order of arrival
	active    *consumer   // of Exclusive and Failover
	// joined says that the next round must rebalance. That visits every item, and attach holds leader.control. If each
	// of many consumers did it there, no acknowledgement would be written until all had joined.
	joined     bool
	running    bool
	rounds     uint64 // counts those of the dispatcher
	largeRound bool   // the dispatcher's current round has a large window
	resumeMs   int64  // when the last chunkPause ends
	sequence   uint64 // numbers consumers and deliveries

	// next is where new entries are read. In the shared types, each entry before it is acknowledged, paged or open. The
	// other types use open only to remember the sizes of entries.
	next           record.Offset
	open           *items
	ready, delayed *items // ready: for any consumer
	keys, chunks   holds
}

func newSubscription(l *leader, name string, durable bool, c cursor.Cursor) *subscription {
	s := &subscription{leader: l, key: key{name: name}, durable: durable, news: make(chan struct{}, 1),
		properties: c.Data, open: newItems(byID), ready: newItems(byID), delayed: newItems(byDue),
		keys: holds{}, chunks: holds{}}
	s.setCursor(c)
	return s
}

func (s *subscription) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *subscription) shared() bool { return s.kind == pulsar.Shared || s.kind == pulsar.KeyShared }

func (s *subscription) abandoned() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.durable && len(s.consumers) == 0 && time.Now().After(s.keepUntil)
}

// attach needs leader.control.
func (s *subscription) attach(req pulsar.SubscribeRequest) (pulsar.Consumer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.admits(&req); err != nil {
		return nil, err
	}
	s.sequence++
	c := &consumer{sub: s, req: req, number: s.sequence, since: time.Now(), news: make(chan struct{}, 1),
		waiting: newItems(byID), epoch: req.Epoch, announce: req.Type == pulsar.Failover}
	s.kind, s.consumers, s.keepUntil = req.Type, append(s.consumers, c), time.Time{}
	s.typed = true
	if s.shared() {
		s.joined = true
		wake.Up(s.news)
	} else {
		s.rebalance()
	}
	if !s.running {
		s.running = true
		s.leader.term.Go(s.dispatch)
	}
	return c, nil
}

func (s *subscription) admits(req *pulsar.SubscribeRequest) error {
	switch {
	case req.Durable != s.durable:
		return invalid("a durable and a non-durable subscription cannot share the name %q", s.name)
	case len(s.consumers) == 0:
		return nil
	case req.Type != s.kind:
		return api.Errorf(pulsar.CodeBusy, "subscription %q has consumers of type %s", s.name, s.kind)
	case s.kind == pulsar.Exclusive:
		return api.Errorf(pulsar.CodeBusy, "Exclusive consumer is already connected")
	case len(s.consumers) >= consumersMax:
		return api.Errorf(pulsar.CodeBusy, "a subscription may have %d consumers", consumersMax)
	case s.kind != pulsar.KeyShared:
		return nil
	case req.Sticky != s.consumers[0].req.Sticky || req.OutOfOrder != s.consumers[0].req.OutOfOrder:
		return api.Errorf(pulsar.CodeBusy, "subscription %q has consumers with another Key_Shared policy", s.name)
	}
	ranges := slices.Clone(req.Ranges)
	for _, c := range s.consumers {
		ranges = append(ranges, c.req.Ranges...)
	}
	return checkRanges(ranges)
}

func (s *subscription) closeAll() {
	for _, c := range s.consumers {
		c.end()
	}
	s.consumers = nil
	s.rebalance()
}

func (s *subscription) unload() {
	s.closeAll()
	s.typed = false
}

// rebalance follows each change of the consumers, before anything is delivered.
func (s *subscription) rebalance() {
	defer wake.Up(s.news)
	switch {
	case len(s.consumers) == 0:
		s.active = nil
		s.rewind()
		s.dropGaps()
	case s.shared():
		s.open.Ascend(func(it *item) bool {
			if it.owner != nil && it.owner.closed {
				s.release(it)
			}
			return true
		})
		s.open.Ascend(func(it *item) bool {
			if it.owner == nil && it.queue != s.delayed {
				s.enqueue(it)
			}
			return true
		})
	default:
		s.activate(s.elect())
	}
}

// elect chooses the active consumer among those with the highest priority.
func (s *subscription) elect() *consumer {
	first := slices.MinFunc(s.consumers, func(a, b *consumer) int { return cmp.Compare(a.req.Priority, b.req.Priority) })
	if !first.req.Partitioned {
		return first
	}
	best := slices.DeleteFunc(slices.Clone(s.consumers),
		func(c *consumer) bool { return c.req.Priority != first.req.Priority })
	slices.SortStableFunc(best, func(a, b *consumer) int { return cmp.Compare(a.req.Name, b.req.Name) })
	return best[int(s.leader.tp.Partition)%len(best)]
}

func (s *subscription) activate(c *consumer) {
	if c == s.active {
		return
	}
	s.rewind()
	if s.kind == pulsar.Failover {
		for _, each := range s.consumers {
			each.announce = true
			wake.Up(each.news)
		}
	}
	s.active = c
}

// rewind starts again at the first unacknowledged message.
func (s *subscription) rewind() {
	if c := s.active; c != nil {
		c.recall()
		c.counters.Unacked = 0
	}
	s.leader.service.tracked.Add(-itemBytes * int64(s.open.Len()))
	s.open.Clear(false)
	s.ready.Clear(false)
	s.delayed.Clear(false)
	s.next, s.keys, s.chunks = 0, holds{}, holds{}
	s.resetPager()
}
