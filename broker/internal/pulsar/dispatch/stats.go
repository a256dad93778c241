package dispatch

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/record"
)

func (l *leader) describe(ctx context.Context, _ struct{}) (pulsar.Stats, error) {
	last, err := l.lastID(ctx)
	if err != nil {
		return pulsar.Stats{}, err
	}
	offsets := l.log.Offsets()
	start := min(l.log.Gaps().Pass(offsets.LogStart), offsets.Stable)
	out := pulsar.Stats{Start: start, End: offsets.Stable, Last: last, Producers: l.listProducers()}
	out.Compaction = l.compactionStatus()
	if h, err := l.service.route.LedHereNow(l.tp); err == nil {
		out.Inflow = h.Inflow()
	}
	err = l.controlled(func() error {
		l.sweep()
		for name, s := range l.listed {
			s.locked(func() {
				stats := s.stats(offsets, s.consumers...)
				stats.Name, stats.MarkDelete = name, s.markDelete(last)
				out.Subscriptions = append(out.Subscriptions, stats)
			})
		}
		return nil
	})
	return out, err
}

// listed yields the subscriptions in order, with their names in the statistics. It needs l.control.
func (l *leader) listed(yield func(string, *subscription) bool) {
	keys := slices.SortedFunc(maps.Keys(l.subscriptions),
		func(a, b key) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.user, b.user)) })
	seen := map[string]int{}
	for _, k := range keys {
		seen[k.name]++
		name := k.name
		if n := seen[k.name]; n > 1 { // a reader must not hide another subscription in the statistics
			name = fmt.Sprintf("%s (%d)", k.name, n)
		}
		if !yield(name, l.subscriptions[k]) {
			return
		}
	}
}

// markDelete equals the last entry's ID exactly if everything is acknowledged. Clients compare the two.
func (s *subscription) markDelete(last pulsar.LastID) record.Offset {
	first := s.firstUnacknowledged()
	if first > last.Entry+record.Offset(max(last.Index, 0)) || first >= s.leader.log.Offsets().Stable {
		return last.Entry
	}
	return min(first, last.Entry) - 1
}

func (c *consumer) Stats() (stats pulsar.SubscriptionStats) {
	offsets := c.sub.leader.log.Offsets()
	c.sub.locked(func() { stats = c.sub.stats(offsets, c) })
	return stats
}

func (s *subscription) stats(offsets record.Offsets, consumers ...*consumer) pulsar.SubscriptionStats {
	paged := s.pages.From(offsets.LogStart).Count()
	retained := cursor.Range{From: offsets.LogStart, To: offsets.Stable}
	out := pulsar.SubscriptionStats{Name: s.name, Type: s.kind, Durable: s.durable, Rates: s.meter.Read(),
		MarkDelete: s.firstUnacknowledged() - 1, ReadPosition: s.acked.Missing(s.next), AckedRanges: len(s.acked),
		Backlog: s.acked.CountMissing(retained, s.leader.gapsBefore(retained.To)) + paged,
		Delayed: int64(s.delayed.Len()) + paged, Untyped: !s.typed}
	out.Counters = withTotals(s.counters, out.Rates)
	out.FirstUnacknowledged = max(out.MarkDelete+1, offsets.LogStart)
	if s.acked.Missing(0) > 0 {
		out.AckedRanges--
	}
	_ = json.Unmarshal(s.properties, &out.Properties) // fails only if there are none
	if s.active != nil {
		out.ActiveConsumer = s.active.req.Name
	}
	for _, c := range consumers {
		out.Unacked += c.counters.Unacked
		rates := c.meter.Read()
		out.Consumers = append(out.Consumers, pulsar.ConsumerStats{Client: c.req.Client, Since: c.since,
			Permits: c.permits, Blocked: c.blocked(), Ranges: c.req.Ranges, Counters: withTotals(c.counters, rates),
			Rates: rates})
	}
	return out
}

func withTotals(c pulsar.Counters, r rate.Readings) pulsar.Counters {
	c.Messages, c.Bytes = r.Of(rate.Delivered).Total, r.Of(rate.DeliveredBytes).Total
	c.Redelivered = r.Of(rate.Redelivered).Total
	return c
}

// count counts for a consumer and for its subscription.
func (c *consumer) count(kind rate.Kind, n int64) {
	c.meter.Add(kind, int(n))
	c.sub.meter.Add(kind, int(n))
}

func (c *consumer) countDelivered(o *outbox) {
	for _, tally := range [...]rate.Tally{c.meter.Tally(), c.sub.meter.Tally()} {
		tally.Add(rate.Delivered, int(o.messages))
		tally.Add(rate.DeliveredBytes, o.bytes)
	}
	if l := c.sub.leader; l.log != nil {
		l.service.route.Replicas().CountDelivered(l.tp.Topic, int(o.messages), o.bytes)
	}
	c.counters.LastConsumedMs = time.Now().UnixMilli()
	c.sub.counters.LastConsumedMs = c.counters.LastConsumedMs
}

// countAcknowledgedSince counts what a consumer has acknowledged since subscription.newlyAcked had a value. The lock
// must have been held throughout. A repeated acknowledgement does not count.
func (c *consumer) countAcknowledgedSince(before int64) {
	c.count(rate.Acknowledged, c.sub.newlyAcked-before)
}

// countPending counts the messages that an acknowledgement adds to a transaction. Call it before they become pending.
func (c *consumer) countPending(t cursor.Transaction, claimed cursor.Set) {
	var added int64
	earlier := c.sub.pending.open[t].Acked
	for _, r := range claimed {
		for gap := range c.sub.acked.Gaps(r) {
			added += earlier.CountMissing(gap, c.sub.leader.gapsBefore(gap.To))
		}
	}
	c.count(rate.Acknowledged, added)
}

// isExpiry tells pulsar.Expire from a skip and from the clearing of a backlog, which arrive as the same action.
func isExpiry(req *pulsar.AlterRequest) bool { return req.Count == 0 && req.To.Entry != pulsar.Latest }

// countExpired counts the backlog before an offset as expired. Call it before expire. It takes the lock.
func (s *subscription) countExpired(end record.Offset) {
	start := s.leader.log.Offsets().LogStart
	s.mu.Lock()
	defer s.mu.Unlock()
	paged := s.pages.From(start).Count() - s.pages.From(max(start, end)).Count()
	s.meter.Add(rate.Expired, int(s.acked.CountMissing(cursor.Range{From: start, To: end}, s.leader.log.Gaps())+paged))
}
