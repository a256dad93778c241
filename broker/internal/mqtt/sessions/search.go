package sessions

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

type searchRequest struct {
	tp api.TopicPartition
	id api.PartitionID // so that no search reaches a recreated topic
	fanout.Query
}

// methodSearch goes to the leader of a partition with messages. It needs no feature level, because the caller reads
// the log if the call fails.
var methodSearch = calls.Method[searchRequest, fanout.Candidates]{Number: peercall.MQTTSearch,
	Request: func(f *calls.Fields, r *searchRequest) {
		calls.TopicPartition(f, &r.tp)
		calls.Uint(f, &r.id)
		calls.List(f, &r.Clauses, calls.ListOf(calls.Uint[uint64]))
		calls.Int(f, &r.From)
		calls.Int(f, &r.To)
	},
	Response: func(f *calls.Fields, c *fanout.Candidates) {
		calls.List(f, &c.Offsets, calls.Int[record.Offset])
		calls.Int(f, &c.End)
	}}

func (r reader) Search(ctx context.Context, source *rules.Source, q fanout.Query) (fanout.Candidates, error) {
	req := searchRequest{source.TopicPartition, source.PartitionID(), q}
	call := route.LeaderCall{Partition: req.tp, ID: req.id, Idempotent: true, AttemptTimeout: attemptTimeout}
	ask := func(ctx context.Context, leader raft.ServerAddress) (fanout.Candidates, error) {
		return methodSearch.Call(ctx, r.Route.Peers, leader, req)
	}
	return route.TryLeader(ctx, r.Route, &call, ask)
}

// onSearch does not confirm its leadership, because an index has only committed records.
func (s *Service) onSearch(ctx context.Context, req searchRequest) (found fanout.Candidates, _ error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	h, err := s.Route.LedHere(ctx, req.tp)
	if err != nil {
		return found, err
	}
	if api.PartitionID(h.Group) != req.id {
		return found, s.Route.CannotTell(req.tp)
	}
	replica, err := s.Route.RecordsOf(h)
	if err != nil {
		return found, err
	}
	found.Offsets, found.End, err = replica.SearchTerms(ctx,
		partition.TermQuery{Clauses: req.Clauses, From: req.From, To: req.To, Limit: fanout.CandidatesMax})
	return found, err
}
