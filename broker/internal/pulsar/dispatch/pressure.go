package dispatch

import (
	"math"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/queue"
)

var errShareUsed = api.Errorf(api.CodePolicyViolation,
	"the tenant has used up its share of the broker's memory for subscriptions: acknowledge messages or unsubscribe")

var errProducerNames = api.Errorf(api.CodeStorageFull,
	"the tenant has used up its share of the broker's memory for subscriptions and deduplication: reuse a producer "+
		"name, or try again when other producers of the partition have been silent for 15 minutes")

// allowance is what cursors may grow to at their tenant's queue.Pressure. docs/internals/memory.md has the main values.
type allowance struct {
	cursors   int   // of a partition
	ranges    int   // of a subscription
	pages     int64 // cursor.Pages.Size of a partition, and of a non-durable subscription
	producers int   // names in the deduplication state of a partition
	silent    int   // of those names, the ones that have been silent for long; fewer than producers
	doubts    int   // transactions in doubt in a partition
}

var allowances = [...]allowance{
	queue.WithinShare: {cursors: subscriptionsMax, ranges: rangesMax, pages: pagesMax, producers: math.MaxInt,
		silent: math.MaxInt, doubts: doubtsMax},
	queue.BeyondShare:   {cursors: 16, ranges: 1000, pages: 10_000, producers: math.MaxInt, silent: 100, doubts: 100},
	queue.BeyondCeiling: {cursors: 16, ranges: 1000, pages: 1000, producers: 1000, silent: 100, doubts: 100},
	queue.BeyondDouble:  {cursors: 1, ranges: 100, pages: 100, producers: 100, silent: 50, doubts: 10},
	queue.Exhausted:     {cursors: 1, ranges: 20, pages: 10, producers: 10, silent: 5, doubts: 10},
}

func (l *leader) allowance() allowance {
	a := allowances[l.account.Pressure()]
	a.ranges = min(a.ranges, l.rangesLimit())
	return a
}

// rangesLimit is how many ranges a subscription may have without pressure. It keeps a few large subscriptions from
// putting all others of their tenant under pressure.
func (l *leader) rangesLimit() int {
	poolBytes := l.account.PoolBytes()
	if poolBytes == 0 {
		return rangesMax
	}
	return int(min(max(poolBytes/rangesShare/cursor.PositionBytes(1, 0), rangesMin), rangesMax))
}

func (l *leader) partitionRangesLimit() int64 { return partitionFactor * int64(l.rangesLimit()) }

// AdmitProducer refuses the new name, because forgetting one that was used recently would let its duplicates through.
func (l *leader) AdmitProducer(names int) error {
	if names >= l.allowance().producers {
		return errProducerNames
	}
	return nil
}

func (l *leader) SilentProducersMax() int { return l.allowance().silent }

// UnattendedState lists the writable partitions that this broker leads under memory pressure, and whose producer state
// nobody has read in this term. Such state shrinks only after the listener has loaded it.
func (s *Service) UnattendedState() (list []api.TopicPartition) {
	for _, h := range s.route.Replicas().All() {
		q, ok := h.Service().(*queue.Service)
		if !ok {
			continue
		}
		c, ok := q.Companion().(*companion)
		if !ok || c.account.Pressure() == queue.WithinShare || len(c.Producers()) == 0 {
			continue
		}
		log := h.Open()
		if log == nil || log.ReadOnly() {
			continue
		}
		l := c.current(s, h, log)
		if l != nil && (!l.producersRead.Load() || l.producersStale.Load()) {
			list = append(list, h.TP)
		}
	}
	return list
}

// recharge follows each change of acked and pages. The machine charges those of a durable subscription. The first range
// of a non-durable one is part of its consumer's charge.
func (s *subscription) recharge() {
	if s.durable {
		return
	}
	bytes := cursor.PositionBytes(int64(max(len(s.acked)-1, 0)), s.pagesSize)
	s.leader.account.Add(bytes - s.charged)
	s.charged = bytes
}

// dropGaps frees the memory of a non-durable subscription that has lost its last consumer. The leader forgets it only
// at a later request. A consumer that arrives at this moment may get messages again, but misses none.
func (s *subscription) dropGaps() {
	if !s.durable {
		s.setCursor(cursor.Cursor{Acked: cursor.Before(s.firstUnacknowledged())})
	}
}

// mayHave reports whether there is memory for new properties. It needs leader.control.
func (s *subscription) mayHave(properties []byte) bool {
	return len(properties) <= len(s.properties) || s.leader.account.Pressure() == queue.WithinShare
}
