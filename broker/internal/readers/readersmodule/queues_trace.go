package readersmodule

import (
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/queues"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// standingsRequest names subscriptions. The empty name stands for the queue's own workers.
type standingsRequest struct {
	tp     api.TopicPartition
	offset record.Offset
	names  []string
}

// methodStandings needs feature.MessageTraces.
var methodStandings = calls.Method[standingsRequest, []queue.Standing]{Number: peercall.TraceQueues,
	Request: func(f *calls.Fields, r *standingsRequest) {
		calls.TopicPartition(f, &r.tp)
		calls.Int(f, &r.offset)
		calls.List(f, &r.names, calls.String[string])
	},
	Response: calls.ListOf(standingFields)}

func standingFields(f *calls.Fields, s *queue.Standing) {
	stage := uint16(s.Stage)
	calls.Uint(f, &stage)
	s.Stage = queue.Stage(stage)
	calls.Int(f, &s.UntilMs)
	calls.Int(f, &s.FirstMs)
	calls.Int(f, &s.Deliveries)
	calls.Uint(f, &s.Turn)
	for _, text := range []*string{&s.Worker, &s.Cause, &s.DeadLetter} {
		calls.String(f, text)
	}
	for _, flag := range []*bool{&s.Expires, &s.Paused, &s.Ordered, &s.Deduplicated, &s.Routed} {
		calls.Bool(f, flag)
	}
}

// ledPartition returns a partition that this broker serves.
func (s *survey) ledPartition(tp api.TopicPartition) (led, error) {
	list, ok := s.ledHere(&share{Topic: tp.Topic, Partitions: []int32{tp.Partition}})
	if !ok {
		return led{}, api.Errorf(api.CodeLeaderNotAvailable, "broker %d does not serve %s/%d", s.route.ID, tp.Topic,
			tp.Partition)
	}
	return list[0], nil
}

func (s *survey) onStandings(ctx context.Context, req standingsRequest) ([]queue.Standing, error) {
	p, err := s.ledPartition(req.tp)
	if err != nil {
		return nil, err
	}
	return p.queue.Trace(ctx, req.offset, req.names)
}

// TraceMessage asks the leader of the message's partition about all readers at once.
func (s queueSource) TraceMessage(ctx context.Context, q module.MessageQuery) error {
	req := standingsRequest{tp: q.TopicPartition(), offset: q.Offset, names: make([]string, len(q.Readers))}
	for i, r := range q.Readers {
		if r.Kind.Family() == readers.Subscription {
			req.names[i] = r.Name
		}
	}
	standings, err := route.AskLeader(ctx, s.host.Route, req.tp,
		func(ctx context.Context, leader raft.ServerAddress) ([]queue.Standing, error) {
			return methodStandings.Call(ctx, s.host.Route.Peers, leader, req)
		})
	if err != nil {
		return err
	}
	if len(standings) != len(q.Readers) {
		return wire.ErrMalformed
	}
	retained := retainsFor(s.host.Route.Metadata.Latest(), q.Topic)
	for i, r := range q.Readers {
		standing := &standings[i]
		describeStanding(r, standing)
		if standing.Stage == queue.StageNotBegun && slices.Contains(retained, r.Name) {
			r.Set(readers.Waiting, "The queue retains the message for the reader, which has not received from this "+
				"partition yet. Filters and delays apply then.")
		}
		if r.State != readers.Done {
			continue
		}
		r.Unsearchable = standing.Routed // until the dispatcher has added the routes
		if standing.DeadLetter != "" && !standing.Routed {
			r.Searches = []module.DeadLetterSearch{{
				Topic: tenancy.Of(req.tp.Topic).Qualify(tenancy.Local(standing.DeadLetter)),
				Match: queues.MatchDeadLetter(req.tp, q.Offset, req.names[i], q.Record)}}
		}
	}
	return nil
}

func describeStanding(r *module.Traced, s *queue.Standing) {
	r.UntilMs, r.Deliveries = s.UntilMs, s.Deliveries
	switch s.Stage {
	case queue.StageReady:
		r.Set(readers.Waiting, readyReason(s))
	case queue.StageDelayed:
		r.Set(readers.Scheduled, "")
	case queue.StageBackoff:
		r.Set(readers.Scheduled, "A delivery has failed, and the next one is delayed.")
	case queue.StageLocked, queue.StagePinned:
		r.Set(readers.InFlight, "")
		r.Pinned, r.Turn = s.Stage == queue.StagePinned, s.Turn
		r.Holder = holderOf(s.Worker)
		if s.Deliveries == 1 { // the queue keeps only the time of the first delivery
			r.Holder.SinceMs = s.FirstMs
		}
	case queue.StagePrepared:
		r.Set(readers.InFlight, "The message is acknowledged in a transaction that is still open.")
	case queue.StageDying:
		r.Set(readers.Skipped, "The message is not delivered again ("+s.Cause+"). "+fateOf(s))
	case queue.StageExpired:
		r.Set(readers.Expired, fateOf(s))
	case queue.StageFiltered:
		r.Set(readers.Filtered, "The reader's current filter does not match the message.")
	case queue.StageSettled:
		r.Set(readers.Done, settledReason(s))
	case queue.StageNotBegun:
		r.Set(readers.Undetermined, "The reader has not begun in this partition, so its start is not chosen yet.")
	case queue.StageUnexamined:
		r.Set(readers.Undetermined, "The reader has more delayed or skipped messages than a trace examines.")
	}
}

// holderOf takes apart the text of an api.Caller, which is "[CLIENT at ]HOST[, User:NAME]".
func holderOf(worker string) (h readers.Holder) {
	const beforeUser, beforeHost = ", " + api.UserPrincipal + ":", " at "
	if at := strings.LastIndex(worker, beforeUser); at >= 0 {
		worker, h.User = worker[:at], worker[at+len(beforeUser):]
	}
	if at := strings.LastIndex(worker, beforeHost); at >= 0 {
		h.Consumer, worker = worker[:at], worker[at+len(beforeHost):]
	}
	h.Address = worker
	return h
}

func readyReason(s *queue.Standing) string {
	var sentences []string
	if s.Ordered {
		sentences = append(sentences, "Earlier messages with its key go first.")
	}
	if s.Deduplicated && s.Deliveries == 0 {
		sentences = append(sentences, "The queue drops the message if it is a duplicate.")
	}
	return strings.Join(sentences, " ")
}

func fateOf(s *queue.Standing) string {
	if s.DeadLetter == "" && !s.Routed {
		return "It waits to be dropped."
	}
	return "It waits to be dead-lettered or dropped."
}

func settledReason(s *queue.Standing) string {
	others := "rejected, purged, skipped by a reset"
	if s.Expires {
		others += ", dropped when it expired"
	}
	if s.Deduplicated {
		others += ", dropped as a duplicate"
	}
	return "The queue does not record whether the message was acknowledged, " + others + " or before the reader's start."
}
