package dispatch

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/record"
)

// methodTrace needs feature.MessageTraces.
const methodTrace peers.JSON[call[TraceRequest], []readers.Progress] = peercall.TracePulsar

// TraceRequest asks how far some subscriptions are with one message.
type TraceRequest struct {
	Offset record.Offset
	// DueMs is the message's delivery time in Unix ms, or 0.
	DueMs         int64
	Subscriptions []TracedSubscription
}

// TracedSubscription has the name of the statistics.
type TracedSubscription struct {
	Name    string
	Durable bool
}

// Trace returns one element for each subscription, without its kind and name. The element is zero if the partition
// does not have the subscription.
func (s *Service) Trace(ctx context.Context, tp api.TopicPartition, req TraceRequest) ([]readers.Progress, error) {
	return ask(ctx, s, methodTrace, tp, req)
}

func (l *leader) trace(_ context.Context, req TraceRequest) ([]readers.Progress, error) {
	places := map[TracedSubscription]int{}
	for i, sub := range req.Subscriptions {
		places[sub] = i
	}
	out, nowMs := make([]readers.Progress, len(req.Subscriptions)), time.Now().UnixMilli()
	err := l.controlled(func() error {
		for name, s := range l.listed {
			if i, asked := places[TracedSubscription{name, s.durable}]; asked {
				s.locked(func() { out[i] = s.progress(req.Offset, min(max(req.DueMs, 0), never-1), nowMs) })
			}
		}
		return nil
	})
	return out, err
}

func (s *subscription) progress(o record.Offset, dueMs, nowMs int64) readers.Progress {
	var it *item
	s.open.DescendLessOrEqual(pivot(o), func(nearest *item) bool {
		if o < nearest.To {
			it = nearest
		}
		return false
	})
	switch {
	case s.acked.Missing(o) != o && !s.pages.At(o).Holds(o, dueMs):
		return readers.Progress{State: readers.Done, Reason: "The cursor does not record whether the message was " +
			"acknowledged, expired, skipped or before its start. A Pulsar client also acknowledges what it dead-letters."}
	case s.withholds(cursor.Range{From: o, To: o + 1}):
		return readers.Progress{State: readers.InFlight,
			Reason: "The message is acknowledged in a transaction that is still open."}
	case s.shared() && it != nil && it.owner != nil:
		return readers.Progress{State: readers.InFlight, Deliveries: int(it.redeliveries) + 1, Holder: it.owner.holder()}
	case !s.shared() && s.active != nil && o < s.next:
		return readers.Progress{State: readers.InFlight, Holder: s.active.holder()}
	case dueMs > nowMs && (s.shared() || len(s.consumers) == 0):
		return readers.Progress{State: readers.Scheduled, UntilMs: dueMs,
			Reason: "Only Shared and Key_Shared consumers wait for the delivery time."}
	case len(s.consumers) == 0:
		return readers.Progress{State: readers.Waiting, Reason: "The subscription has no consumer."}
	}
	return readers.Progress{State: readers.Waiting}
}

func (c *consumer) holder() readers.Holder {
	return readers.Holder{Consumer: c.req.Name, Address: c.req.Address}
}
