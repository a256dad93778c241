package stream

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/dispatch"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// listTimeout is how long a list of consumers waits for another broker.
	listTimeout = time.Second
	// listedMax limits the consumers that one broker lists.
	listedMax = 10_000
)

// listed is a consumer of a topic.
type listed struct {
	topic string
	info  mq.ConsumerInfo
}

// methodConsumers lists a broker's consumers of some topics. Streams exist only when all brokers know it.
var methodConsumers = calls.Method[[]string, []listed]{
	Number: peercall.MessagingStreams, Request: calls.ListOf(calls.String[string]),
	Response: calls.ListOf(func(f *calls.Fields, l *listed) {
		calls.String(f, &l.topic)
		calls.Part(f, &l.info, dispatch.ConsumerFields)
	}),
}

// Serve answers other brokers from now on.
func (s *Service) Serve() {
	methodConsumers.Handle(s.route.Peers, s.onConsumers)
	methodRates.Handle(s.route.Peers, s.onRates)
}

func (s *Service) onConsumers(_ context.Context, topics []string) (list []listed, _ error) {
	slices.Sort(topics)
	for _, c := range s.consumers() {
		if _, wanted := slices.BinarySearch(topics, c.queue.Topic); wanted && len(list) < listedMax {
			info := c.describe()
			info.Selector = "" // it can be long
			list = append(list, listed{c.queue.Topic, info})
		}
	}
	return list, nil
}

// Consumers returns the consumers of topics at all brokers that answer.
func (s *Service) Consumers(ctx context.Context, topics ...string) map[string][]mq.ConsumerInfo {
	byTopic, err := s.ListConsumers(ctx, topics...)
	if err != nil {
		s.route.Logger.Debug("a broker is missing from a list of stream consumers", "error", err)
	}
	return byTopic
}

// ListConsumers is Consumers, and also returns the error of a reachable broker that has not answered.
func (s *Service) ListConsumers(ctx context.Context, topics ...string) (map[string][]mq.ConsumerInfo, error) {
	all, err := peers.Join(peers.AskAll(ctx, s.route.Peers, methodConsumers, s.reachableBrokers(), listTimeout, topics))
	byTopic := map[string][]mq.ConsumerInfo{}
	for _, l := range all {
		byTopic[l.topic] = append(byTopic[l.topic], l.info)
	}
	return byTopic, err
}

func (s *Service) reachableBrokers() []api.BrokerID {
	reachable := func(id api.BrokerID) bool { return id == s.route.ID || s.cfg.Reachable(id) }
	return peers.Select(s.route.Metadata.Latest(), reachable)
}

// Statuses describes streams. Like RabbitMQ, it reports their retained messages as ready.
func (s *Service) Statuses(ctx context.Context, streams []*mq.Queue) []mq.QueueStatus {
	ctx, cancel := s.route.Deadline(ctx)
	defer cancel()
	topics := make([]string, len(streams))
	for i, q := range streams {
		topics[i] = q.Topic
	}
	consumers := s.Consumers(ctx, topics...)
	statistics := s.statistics(ctx, topics)
	out := make([]mq.QueueStatus, len(streams))
	var g panics.Group
	g.SetLimit(lookupsMax)
	for i, q := range streams {
		out[i] = mq.QueueStatus{Queue: *q, Leader: api.NoBroker, Down: true, Consumers: consumers[q.Topic],
			ConsumerCount: len(consumers[q.Topic]), Statistics: statistics[q.Topic]}
		g.Go(func() error { return s.count(ctx, &out[i]) })
	}
	if err := g.Wait(); err != nil {
		s.route.Logger.Debug("counting the messages of a stream", "error", err)
	}
	return out
}

// count subtracts offsets, so it includes transaction markers and the gaps of compaction.
func (s *Service) count(ctx context.Context, status *mq.QueueStatus) error {
	t := s.topicOf(&status.Queue)
	if t == nil {
		return errNoStream(status.Name)
	}
	counts := make([]record.Offset, len(t.Partitions))
	var g panics.Group
	g.SetLimit(lookupsMax)
	for p := range counts {
		g.Go(func() error {
			tp := api.TopicPartition{Topic: t.Name, Partition: int32(p)}
			first, err := s.offset(ctx, tp, api.PositionEarliest)
			if err != nil {
				return err
			}
			end, err := s.offset(ctx, tp, api.PositionLatest)
			var gaps record.Gaps
			if end >= record.RecoveryGap {
				gaps = s.route.Statuses(ctx, t.Partitions[p:p+1])[0].Gaps
			}
			counts[p] = record.Offset(gaps.Distance(first, end))
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, n := range counts {
		status.Ready += int64(n)
	}
	status.Leader, status.Down = s.route.Leader(t.Partitions[0]), false
	return nil
}
