package durable

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// commandMessages bounds the messages of one replicated command.
const commandMessages = 10_000

// store is a queue during one term of its leader.
type store struct {
	route     *route.Router
	queue     *mq.Queue
	service   *queue.Service
	inherited []mq.Token
	meter     *rate.Meter

	term context.Context
	// abandon ends term early. It follows errors that may have left messages locked, which the next store inherits.
	abandon context.CancelFunc
}

func (s *store) Inherited() []mq.Token { return s.inherited }
func (s *store) Done() <-chan struct{} { return s.term.Done() }
func (s *store) Meter() *rate.Meter    { return s.meter }
func (s *store) Rates() rate.Readings  { return s.service.Rates(s.queue.Subscription) }

// Update only wakes the queue. Settings come through Stores.QueueChanged, which also reaches queues without a store.
func (s *store) Update(*mq.Queue) { s.group().PolicyChanged() }

func (s *store) group() queue.Subscription { return s.service.Subscription(s.queue.Subscription) }

func (s *store) MayHoldMore() bool { return s.group().MayHoldMore() }

func (s *store) BeginWait(credit int) bool { return s.group().BeginWait(credit) }
func (s *store) BeginSelect() bool         { return s.group().BeginSelect() }
func (s *store) PromiseWait(promised bool) { s.group().PromiseAwait(promised) }

func (s *store) checkPartitions() error {
	t := s.route.Metadata.Latest().Topic(s.queue.Topic)
	if t == nil || len(t.Partitions) == 1 {
		return nil
	}
	level, err := s.route.Level(feature.TopicQueues, api.CodeLeaderNotAvailable)
	if err != nil || level >= feature.TopicQueues {
		return err
	}
	return mq.Refuse(mq.PreconditionFailed,
		"queue '%s' in vhost '%s' has %d partitions, which needs feature level %d: upgrade all brokers first",
		s.queue.Name.Name, s.queue.Name.VHost, len(t.Partitions), feature.TopicQueues)
}

func (s *store) Take(ctx context.Context, limit, maxBytes int, wait bool) ([]mq.Delivery, error) {
	got, err := s.take(ctx, queue.TakeRequest{Max: limit, MaxBytes: maxBytes}, wait)
	if len(got) == 0 {
		return nil, err
	}
	out := make([]mq.Delivery, len(got))
	for i := range got {
		m := s.message(&got[i].Record)
		out[i] = mq.Delivery{Token: s.token(got[i].Offset, got[i].Turn), Message: m, Count: int(got[i].Count), Size: m.Size()}
	}
	return out, nil
}

func (s *store) message(r *record.Record) *mq.Message { return messageOf(s.route, s.queue, r) }

// messageOf decodes a record. Any producer can write the JMS fields, which must not reach an older broker.
func messageOf(rt *route.Router, q *mq.Queue, r *record.Record) *mq.Message {
	m := mq.FromRecord(q.Name, r)
	if m.JMS != nil && mq.RefusalOf(mq.RequireJMS(rt.Level)) != 0 {
		m.JMS = nil
	}
	if m.JMS != nil && rt.Metadata.Level() < feature.MessageProperties {
		if _, stored := r.Header(properties.AMQPJMS); !stored { // an older broker would take it for a JMS client's
			m.JMS = nil
		}
	}
	return m
}

func (s *store) token(offset record.Offset, turn uint16) mq.Token {
	return mq.Token{Offset: int64(offset), Partition: s.queue.Partition, Turn: turn}
}

func (s *store) take(ctx context.Context, req queue.TakeRequest, wait bool) (got []queue.Message, err error) {
	if err := errors.Join(s.term.Err(), ctx.Err()); err != nil {
		return nil, s.route.Error(err, nil)
	}
	req.Group, req.Lock = s.queue.Subscription, queue.UntilSettled
	if wait {
		got, err = s.service.Await(ctx, req)
	} else {
		got, err = s.service.Take(s.term, req)
	}
	if err != nil && !errors.Is(err, ctx.Err()) {
		s.abandon()
	}
	return got, s.route.Error(err, nil)
}

var verbs = map[mq.Verb]queue.Verb{
	mq.Ack: queue.Accept, mq.Requeue: queue.Release, mq.Nack: queue.Release, mq.Return: queue.Return,
}

func (s *store) Settle(ctx context.Context, verb mq.Verb, tokens []mq.Token) error {
	return s.settleAll(ctx, verb, tokens, false)
}

var _ mq.Redeliverer = (*store)(nil)

// Redeliver follows RabbitMQ, where only a quorum queue serves its consumers before it applies the length limit.
func (s *store) Redeliver(ctx context.Context, verb mq.Verb, tokens []mq.Token) error {
	return s.settleAll(ctx, verb, tokens, s.queue.Type() == mq.QuorumType && s.queue.Subscription == "")
}

func (s *store) settleAll(ctx context.Context, verb mq.Verb, tokens []mq.Token, redeliver bool) error {
	for part := range slices.Chunk(tokens, commandMessages) {
		if err := s.settle(ctx, verb, part, redeliver); err != nil {
			return s.route.Error(err, nil)
		}
	}
	return nil
}

func (s *store) settle(ctx context.Context, verb mq.Verb, tokens []mq.Token, redeliver bool) error {
	if verb == mq.Reject {
		items := make([]queue.Item, len(tokens))
		for i, t := range tokens {
			items[i] = queue.Item{Offset: record.Offset(t.Offset), Turn: t.Turn}
		}
		return s.group().Discard(ctx, items)
	}
	list, stored := make([]queue.Settlement, len(tokens)), verbs[verb]
	for i, t := range tokens {
		list[i].Item = queue.Item{Offset: record.Offset(t.Offset), Turn: t.Turn, Verb: stored, Strict: true}
		list[i].Nack = verb == mq.Nack
	}
	if redeliver {
		_, err := s.service.SettleForRedelivery(ctx, list)
		return err
	}
	_, err := s.service.Settle(ctx, s.queue.Subscription, list)
	return err
}

// Purge consumes as many messages as are ready when it begins. Unlike a purge of the whole log, that keeps the locked
// and the delayed ones.
func (s *store) Purge(ctx context.Context) (purged int64, err error) {
	counts, err := s.Counts(ctx)
	if err != nil {
		return 0, err
	}
	for purged < counts.Ready {
		req := queue.TakeRequest{Max: int(min(counts.Ready-purged, commandMessages)), MaxBytes: math.MaxInt, Purge: true}
		got, err := s.take(ctx, req, false)
		if len(got) == 0 {
			return purged, err
		}
		tokens := make([]mq.Token, len(got))
		for i := range got {
			tokens[i] = s.token(got[i].Offset, got[i].Turn)
		}
		if err := s.Settle(s.term, mq.Ack, tokens); err != nil {
			s.abandon()
			return purged, err
		}
		purged += int64(len(got))
	}
	return purged, nil
}

func (s *store) Empty() bool {
	n, _, err := s.service.Ready(s.queue.Subscription)
	return n == 0 && err == nil
}

func (s *store) Counts(ctx context.Context) (mq.Counts, error) {
	c, err := s.service.Count(ctx, s.queue.Subscription)
	return mq.Counts{
		Ready: int64(c.Ready), Locked: int64(c.Locked), Delayed: int64(c.Later + c.Waiting), Dead: int64(c.Dead),
	}, s.route.Error(err, nil)
}
