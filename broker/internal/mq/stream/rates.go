package stream

import (
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// streamMeter counts for all consumers of one stream at this broker. It lasts until the topic is deleted.
type streamMeter struct {
	rate.Meter
	stream *mq.Queue
}

// topicRates is one broker's share of the rates of a stream.
type topicRates struct {
	topic string
	rates rate.Readings
}

// methodRates asks a broker for its share of the rates of some topics. It needs feature.MessageRates.
var methodRates = calls.Method[[]string, []topicRates]{
	Number: peercall.RatesStreams, Request: calls.ListOf(calls.String[string]),
	Response: calls.ListOf(func(f *calls.Fields, r *topicRates) {
		calls.String(f, &r.topic)
		calls.Readings(f, &r.rates)
	}),
}

// meterOf finds or makes the meter of a stream. It needs s.mu.
func (s *Service) meterOf(q *mq.Queue) *rate.Meter {
	if s.meters[q.TopicID] == nil {
		s.meters[q.TopicID] = &streamMeter{stream: q}
	}
	return &s.meters[q.TopicID].Meter
}

// dropMeters removes the meters of deleted topics.
func (s *Service) dropMeters() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.meters, func(_ mq.QueueID, m *streamMeter) bool { return s.topicOf(m.stream) == nil })
}

func (s *Service) consumed(id mq.QueueID) rate.Readings {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.meters[id]; m != nil {
		return m.Read()
	}
	return nil
}

// onRates adds up what this broker's consumers have got, and what has entered the partitions that it leads.
func (s *Service) onRates(_ context.Context, topics []string) (list []topicRates, _ error) {
	state := s.route.Metadata.Latest()
	for _, name := range topics {
		t := state.Topic(name)
		if t == nil {
			continue
		}
		sum := s.consumed(t.ID)
		for _, p := range t.Partitions {
			if h := s.route.Replicas().Get(p); h != nil && h.Leads() {
				sum = sum.Plus(h.Inflow())
			}
		}
		if sum != nil {
			list = append(list, topicRates{name, sum})
		}
	}
	return list, nil
}

// statistics returns the rates of topics, as far as the brokers answer. Ready messages grow with each record.
func (s *Service) statistics(ctx context.Context, topics []string) map[string]mq.QueueStatistics {
	if s.route.Metadata.Level() < feature.MessageRates {
		return nil
	}
	topics = slices.Compact(slices.Sorted(slices.Values(topics)))
	shares, err := peers.Join(peers.AskAll(ctx, s.route.Peers, methodRates, s.reachableBrokers(), listTimeout, topics))
	if err != nil {
		s.route.Logger.Debug("a broker is missing from the rates of streams", "error", err)
	}
	byTopic := map[string]mq.QueueStatistics{}
	for _, share := range shares {
		sum := byTopic[share.topic]
		sum.Add(mq.QueueStatistics{Rates: share.rates, ReadyTrend: share.rates.Of(rate.Published).PerSecond})
		byTopic[share.topic] = sum
	}
	return byTopic
}
