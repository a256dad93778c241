package dispatch

import (
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// trends follow the counts that a home has reported. The home's mutex guards them.
type trends struct{ ready, locked rate.Trend }

// countDelivered counts what a home sends to a consumer.
func (h *home) countDelivered(m *member, deliveries []mq.Delivery) {
	kind := rate.Delivered
	if m.info.NoAck {
		kind = rate.DeliveredNoAck
	}
	h.countDeliveries(kind, deliveries)
}

// countGot counts what a home sends in answer to a get.
func (h *home) countGot(m *member, deliveries []mq.Delivery) {
	kind := rate.Got
	if m.info.NoAck {
		kind = rate.GotNoAck
	}
	h.countDeliveries(kind, deliveries)
}

// countDeliveries counts for the queue, and for its topic if it is durable.
func (h *home) countDeliveries(kind rate.Kind, deliveries []mq.Delivery) {
	mq.CountDeliveries(h.store.Meter(), kind, deliveries)
	if h.replica == nil {
		return
	}
	bytes := 0
	for i := range deliveries {
		bytes += deliveries[i].Size
	}
	h.d.route.Replicas().CountDelivered(h.queue.Topic, len(deliveries), bytes)
}

// countSettled counts the acknowledgements of clients. The front end sends those of a NoAck consumer itself.
func (a *attachment) countSettled(s settlement, messages int) {
	if m := a.members[s.consumer]; s.verb == mq.Ack && (m == nil || !m.info.NoAck) {
		a.h.store.Meter().Add(rate.Acknowledged, messages)
	}
}

// measure returns the statistics of an open home that has these counts, except for the trends.
func (h *home) measure(counts mq.Counts) mq.QueueStatistics {
	s := mq.QueueStatistics{Rates: h.store.Rates()}
	if h.volatile != nil {
		s.ReadyBytes, s.UnacknowledgedBytes = h.volatile.BodyBytes()
	} else if counts.Ready+counts.Locked > 0 {
		start, end := h.replica.Bounds()
		average := h.replica.RetainedBytes() / max(h.replica.Gaps().Distance(start, end), 1)
		s.ReadyBytes, s.UnacknowledgedBytes = counts.Ready*average, counts.Locked*average
	}
	return s
}

// observeTrends adds the trends to a status. It needs the home's mutex.
func (h *home) observeTrends(r *statusReply) {
	if h.trends == nil {
		h.trends = new(trends)
	}
	r.statistics.ReadyTrend = h.trends.ready.Observe(r.ready)
	r.statistics.UnacknowledgedTrend = h.trends.locked.Observe(r.locked)
}

func statisticsFields(f *calls.Fields, s *mq.QueueStatistics) {
	calls.Readings(f, &s.Rates)
	calls.Int(f, &s.ReadyBytes)
	calls.Int(f, &s.UnacknowledgedBytes)
	calls.Float(f, &s.ReadyTrend)
	calls.Float(f, &s.UnacknowledgedTrend)
}
