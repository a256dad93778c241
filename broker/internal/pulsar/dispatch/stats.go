package dispatch

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/proto/record"
)

func (l *leader) describe(ctx context.Context, _ struct{}) (pulsar.Stats, error) {
	last, err := l.lastID(ctx)
	if err != nil {
		return pulsar.Stats{}, err
	}
	offsets := l.log.Offsets()
	out := pulsar.Stats{Start: offsets.LogStart, End: offsets.Stable, Last: last, Producers: l.listProducers()}
	out.Compaction = l.compactionStatus()
	err = l.controlled(func() error {
		l.sweep()
		keys := slices.SortedFunc(maps.Keys(l.subscriptions),
			func(a, b key) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.user, b.user)) })
		seen := map[string]int{}
		for _, k := range keys {
			s := l.subscriptions[k]
			seen[k.name]++
			s.locked(func() {
				stats := s.stats(offsets, s.consumers...)
				stats.MarkDelete = s.markDelete(last)
				if n := seen[k.name]; n > 1 { // a reader must not hide another subscription in the statistics
					stats.Name = fmt.Sprintf("%s (%d)", k.name, n)
				}
				out.Subscriptions = append(out.Subscriptions, stats)
			})
		}
		return nil
	})
	return out, err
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
	out := pulsar.SubscriptionStats{Name: s.name, Type: s.kind, Durable: s.durable, Counters: s.counters,
		MarkDelete: s.firstUnacknowledged() - 1, ReadPosition: s.acked.Missing(s.next), AckedRanges: len(s.acked),
		Backlog: s.acked.CountMissing(cursor.Range{From: offsets.LogStart, To: offsets.Stable}) + paged,
		Delayed: int64(s.delayed.Len()) + paged, Untyped: !s.typed}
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
		out.Consumers = append(out.Consumers, pulsar.ConsumerStats{Client: c.req.Client, Since: c.since,
			Permits: c.permits, Blocked: c.blocked(), Ranges: c.req.Ranges, Counters: c.counters})
	}
	return out
}
