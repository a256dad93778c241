package dispatch

import (
	"context"
	"encoding/json"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/route"
)

// The calls to a partition's leader. They are rare, so their bodies are JSON.
var (
	methodAlter = calls.Method[call, []byte]{Number: peercall.PulsarAlter, Request: callFields,
		Response: calls.Bytes}
	methodDescribe = calls.Method[call, []byte]{Number: peercall.PulsarDescribe, Request: callFields,
		Response: calls.Bytes}
	methodSkipTo = calls.Method[call, []byte]{Number: peercall.PulsarSkipTo, Request: callFields,
		Response: calls.Bytes}
)

type call struct {
	tp   api.TopicPartition
	body []byte
}

func callFields(f *calls.Fields, c *call) {
	calls.TopicPartition(f, &c.tp)
	calls.Bytes(f, &c.body)
}

func (s *Service) handleCalls() {
	handle(s, methodAlter, func(l *leader, ctx context.Context, req pulsar.AlterRequest) (struct{}, error) {
		return struct{}{}, l.alter(ctx, req, nil)
	})
	describe := serving(s, (*leader).describe)
	methodDescribe.Handle(s.route.Peers, route.Coded(s.route, func(ctx context.Context, c call) ([]byte, error) {
		var req describeRequest
		if json.Unmarshal(c.body, &req) == nil && req.IfUsed && s.unused(c.tp) {
			return json.Marshal(pulsar.Stats{})
		}
		return describe(ctx, c)
	}))
	handle(s, methodSkipTo, (*leader).skipTo)
	handle(s, methodTrace, (*leader).trace)
}

func handle[Req, Resp any](
	s *Service, m calls.Method[call, []byte], serve func(*leader, context.Context, Req) (Resp, error),
) {
	m.Handle(s.route.Peers, route.Coded(s.route, serving(s, serve)))
}

func serving[Req, Resp any](
	s *Service, serve func(*leader, context.Context, Req) (Resp, error),
) func(context.Context, call) ([]byte, error) {
	return func(ctx context.Context, c call) ([]byte, error) {
		var req Req
		if err := json.Unmarshal(c.body, &req); err != nil {
			return nil, err
		}
		l, err := s.leader(ctx, c.tp)
		if err != nil {
			return nil, err
		}
		resp, err := serve(l, ctx, req)
		if err != nil {
			return nil, err
		}
		return json.Marshal(resp)
	}
}

func ask[Resp any](
	ctx context.Context, s *Service, m calls.Method[call, []byte], tp api.TopicPartition, req any,
) (resp Resp, _ error) {
	ctx, cancel := s.route.Deadline(ctx)
	defer cancel()
	if _, err := s.route.FindTopic(ctx, tp.Topic); err != nil {
		return resp, err
	}
	body, err := json.Marshal(req)
	if err != nil {
		return resp, err
	}
	reply, err := route.AskLeader(ctx, s.route, tp, func(ctx context.Context, to raft.ServerAddress) ([]byte, error) {
		return m.Call(ctx, s.route.Peers, to, call{tp, body})
	})
	if err == nil {
		err = json.Unmarshal(reply, &resp)
	}
	return resp, err
}

// AlterPulsarSubscription implements pulsar.Operations.
func (s *Service) AlterPulsarSubscription(ctx context.Context, req pulsar.AlterRequest) (none struct{}, err error) {
	req.Subscription = localName(req.Ref)
	nameless := req.Action == pulsar.Unload || req.Action == pulsar.Truncate || req.Action == pulsar.Compact
	if err := checkName(req.Subscription); err != nil && !nameless {
		return none, err
	}
	if req.Action == pulsar.Skip { // in two steps, so that a retry does not skip twice
		if req.To, err = ask[pulsar.Position](ctx, s, methodSkipTo, req.TopicPartition, req); err != nil {
			return none, err
		}
		req.Action = pulsar.Expire
	}
	return ask[struct{}](ctx, s, methodAlter, req.TopicPartition, req)
}

// DescribePulsarTopic implements pulsar.Operations.
func (s *Service) DescribePulsarTopic(ctx context.Context, tp api.TopicPartition) (pulsar.Stats, error) {
	return ask[pulsar.Stats](ctx, s, methodDescribe, tp, struct{}{})
}

type describeRequest struct{ IfUsed bool }

// DescribeIfUsed is DescribePulsarTopic for lists that are polled. For a partition that no Pulsar client uses, it
// returns nothing, starts no term and asks no quorum.
func (s *Service) DescribeIfUsed(ctx context.Context, tp api.TopicPartition) (pulsar.Stats, error) {
	return ask[pulsar.Stats](ctx, s, methodDescribe, tp, describeRequest{IfUsed: true})
}
