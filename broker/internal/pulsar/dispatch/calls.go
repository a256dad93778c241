package dispatch

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/route"
)

// The calls to a partition's leader.
const (
	methodAlter    peers.JSON[call[pulsar.AlterRequest], struct{}]     = peercall.PulsarAlter
	methodDescribe peers.JSON[call[describeRequest], pulsar.Stats]     = peercall.PulsarDescribe
	methodSkipTo   peers.JSON[call[pulsar.AlterRequest], pulsar.Found] = peercall.PulsarSkipTo
)

// call is a request about a partition. It is a peers.Envelope.
type call[Req any] struct {
	tp  api.TopicPartition
	req Req
}

func (c *call[Req]) Header(f *calls.Fields) { calls.TopicPartition(f, &c.tp) }
func (c *call[Req]) Body() any              { return &c.req }

func (s *Service) handleCalls() {
	methodExpected.Handle(s.route.Peers, route.Coded(s.route, s.onExpected))
	handle(s, methodAlter, func(l *leader, ctx context.Context, req pulsar.AlterRequest) (struct{}, error) {
		return struct{}{}, l.alter(ctx, req, nil)
	})
	methodDescribe.Handle(s.route.Peers, route.Coded(s.route, s.onDescribe))
	handle(s, methodSkipTo, (*leader).skipTo)
	handle(s, methodTrace, (*leader).trace)
}

func (s *Service) onDescribe(ctx context.Context, c call[describeRequest]) (pulsar.Stats, error) {
	if c.req.IfUsed && s.unused(c.tp) {
		return pulsar.Stats{}, nil
	}
	l, err := s.leader(ctx, c.tp)
	if err != nil {
		return pulsar.Stats{}, err
	}
	return l.describe(ctx, struct{}{})
}

func handle[Req, Resp any](
	s *Service, m peers.JSON[call[Req], Resp], serve func(*leader, context.Context, Req) (Resp, error),
) {
	m.Handle(s.route.Peers, route.Coded(s.route, func(ctx context.Context, c call[Req]) (resp Resp, _ error) {
		l, err := s.leader(ctx, c.tp)
		if err != nil {
			return resp, err
		}
		return serve(l, ctx, c.req)
	}))
}

func ask[Req, Resp any](
	ctx context.Context, s *Service, m peers.JSON[call[Req], Resp], tp api.TopicPartition, req Req,
) (resp Resp, err error) {
	err = s.atLeader(ctx, tp, func(ctx context.Context, to raft.ServerAddress) (err error) {
		resp, err = m.Call(ctx, s.route.Peers, to, call[Req]{tp, req})
		return err
	})
	return resp, err
}

// atLeader runs attempt with the address of a partition's leader, by the retry rule of route.AskLeader.
func (s *Service) atLeader(
	ctx context.Context, tp api.TopicPartition, attempt func(context.Context, raft.ServerAddress) error,
) error {
	ctx, cancel := s.route.Deadline(ctx)
	defer cancel()
	if _, err := s.route.FindTopic(ctx, tp.Topic); err != nil {
		return err
	}
	_, err := route.AskLeader(ctx, s.route, tp, func(ctx context.Context, to raft.ServerAddress) (struct{}, error) {
		return struct{}{}, attempt(ctx, to)
	})
	return err
}

// AlterPulsarSubscription implements pulsar.Operations.
func (s *Service) AlterPulsarSubscription(ctx context.Context, req pulsar.AlterRequest) (none struct{}, err error) {
	req.Subscription = localName(req.Ref)
	nameless := req.Action == pulsar.Unload || req.Action == pulsar.Truncate || req.Action == pulsar.Compact
	if err := checkName(req.Subscription); err != nil && !nameless {
		return none, err
	}
	if req.Action == pulsar.Skip { // in two steps, so that a retry does not skip twice
		found, err := ask(ctx, s, methodSkipTo, req.TopicPartition, req)
		if err != nil {
			return none, err
		}
		req.Action, req.To = pulsar.Expire, found.Position
	}
	return ask(ctx, s, methodAlter, req.TopicPartition, req)
}

// DescribePulsarTopic implements pulsar.Operations.
func (s *Service) DescribePulsarTopic(ctx context.Context, tp api.TopicPartition) (pulsar.Stats, error) {
	return ask(ctx, s, methodDescribe, tp, describeRequest{})
}

type describeRequest struct {
	IfUsed bool `json:",omitempty"`
}

// DescribeIfUsed is DescribePulsarTopic for lists that are polled. For a partition that no Pulsar client uses, it
// returns nothing, starts no term and asks no quorum.
func (s *Service) DescribeIfUsed(ctx context.Context, tp api.TopicPartition) (pulsar.Stats, error) {
	return ask(ctx, s, methodDescribe, tp, describeRequest{IfUsed: true})
}
