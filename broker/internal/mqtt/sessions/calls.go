package sessions

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

const attemptTimeout = 5 * time.Second

var statePartition = api.TopicPartition{Topic: mqtt.StateTopic}

var (
	errLeaseEnded = api.Errorf(api.CodeProducerFenced, "the broker's MQTT lease has expired")
	errNoSource   = api.Errorf(api.CodeInvalidTopic, "the topic no longer stores MQTT messages")
)

type batchReply struct {
	outcomes []byte
	// sessions has an element for each command that returnsSession. It is empty if the session has moved on, or if it
	// is new and not behind.
	sessions [][]byte
}

func returnsSession(c state.Change, outcome state.Outcome) bool {
	switch c.(type) {
	case *state.Connect:
		return outcome == state.Present
	case *state.Claim:
		return outcome == state.Present || outcome == state.Done
	}
	return false
}

type pollRequest struct{ lease, seen uint64 }

type retainedRequest struct {
	tenant       tenancy.Key
	filter, from string
}

func retainedFields(f *calls.Fields, r *retainedRequest) {
	calls.String(f, &r.tenant)
	calls.String(f, &r.filter)
	calls.String(f, &r.from)
}

// The calls to the coordinator. Their bytes are in the format of package state.
var (
	methodBatch = calls.Method[[]byte, batchReply]{Number: peercall.MQTTBatch, Request: calls.Bytes,
		Response: func(f *calls.Fields, r *batchReply) {
			calls.Bytes(f, &r.outcomes)
			calls.List(f, &r.sessions, calls.Bytes)
		}}
	methodPoll = calls.Method[pollRequest, []byte]{Number: peercall.MQTTPoll, Response: calls.Bytes,
		Request: func(f *calls.Fields, r *pollRequest) {
			calls.Uint(f, &r.lease)
			calls.Uint(f, &r.seen)
		}}
	methodRetained = calls.Method[retainedRequest, []byte]{Number: peercall.MQTTRetained, Request: retainedFields,
		Response: calls.Bytes}
	methodBase = calls.Method[api.PartitionID, record.Offset]{Number: peercall.MQTTBase,
		Request: calls.Uint[api.PartitionID], Response: calls.Int[record.Offset]}
	// methodRetainedPages needs feature.MQTTOrder.
	methodRetainedPages = calls.Method[[]retainedRequest, [][]byte]{Number: peercall.MQTTRetainedPages,
		Request: calls.ListOf(retainedFields), Response: calls.ListOf(calls.Bytes)}
)

func (s *Service) handleCalls() {
	methodLiveSubscriber.Handle(s.Route.Peers, route.Coded(s.Route, s.onLiveSubscriber))
	methodLease.Handle(s.Route.Peers, s.onLease)
	methodSearch.Handle(s.Route.Peers, route.Coded(s.Route, s.onSearch))
	handle(s, methodStoredSubscriber, (*coordinator).onStoredSubscriber)
	handle(s, methodExport, (*coordinator).onExport)
	handle(s, methodImport, (*coordinator).onImport)
	handle(s, methodBatch, (*coordinator).onBatch)
	handle(s, methodPoll, (*coordinator).onPoll)
	handle(s, methodRetained, (*coordinator).onRetained)
	handle(s, methodBase, (*coordinator).onBase)
	handle(s, methodRetainedPages, (*coordinator).onRetainedPages)
	handle(s, methodList, (*coordinator).onList)
	handle(s, methodDescribe, (*coordinator).onDescribe)
	handle(s, methodDelete, (*coordinator).onDelete)
	handle(s, methodReaders, (*coordinator).onReaders)
	handle(s, methodTrace, (*coordinator).onTrace)
	handle(s, methodStoredMatches, (*coordinator).onStoredMatches)
	methodLiveMatches.Handle(s.Route.Peers, s.onLiveMatches)
	handle(s, methodStored, (*coordinator).onStored)
	handle(s, methodTally, (*coordinator).onTally)
}

func handle[Req, Resp any](
	s *Service, m calls.Method[Req, Resp], serve func(*coordinator, context.Context, Req) (Resp, error),
) {
	m.Handle(s.Route.Peers, route.Coded(s.Route, func(ctx context.Context, req Req) (none Resp, _ error) {
		c, err := s.coordinator()
		if err != nil {
			return none, err
		}
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		return serve(c, ctx, req)
	}))
}

// attempt returns the context for one fetch from a partition. It also ends when the partition gets another leader.
func (s *Service) attempt(
	ctx context.Context, tp api.TopicPartition, limit time.Duration,
) (context.Context, context.CancelFunc) {
	leader, _ := s.Route.FindLeader(tp) // without a leader, the fetch reports the error
	return s.Route.Attempt(ctx, tp, leader, limit)
}

// ask calls the coordinator until it answers, for up to requestTimeout, or fullDiskWait if its disk is full. A batch of
// commands has a sequence number, which makes it idempotent.
func ask[Req, Resp any](ctx context.Context, s *Service, m calls.Method[Req, Resp], req Req) (Resp, error) {
	return askAnew(ctx, s, m, func() Req { return req })
}

// askAnew is ask with a new request for each attempt.
func askAnew[Req, Resp any](ctx context.Context, s *Service, m calls.Method[Req, Resp], next func() Req) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	began := time.Now()
	retry := func(err error) bool {
		if isDiskFull(err) {
			return time.Since(began) < fullDiskWait
		}
		return unanswered(err)
	}
	c := route.LeaderCall{Partition: statePartition, Idempotent: true, AttemptTimeout: attemptTimeout,
		AlsoRetry: retry, Lifetime: s.ctx}
	resp, err := route.CallLeader(ctx, s.Route, c, func(ctx context.Context, to raft.ServerAddress) (Resp, error) {
		return m.Call(ctx, s.Route.Peers, to, next())
	})
	if isDiskFull(err) {
		return resp, errNoSpace
	}
	if err != nil && unanswered(err) {
		s.Route.Logger.Debug("the MQTT coordinator does not answer", "error", err)
		return resp, mqtt.ErrUnavailable
	}
	return resp, err
}

// askForLink is ask for the calls whose failure ends a link with all its sessions. It gives up after cutOffTimeout
// only if this broker is cut off from the coordinator or its quorum. Otherwise the cluster is slow, and sessions wait.
// It calls onFull after each fullDiskWait for which the coordinator has no space.
func askForLink[Req, Resp any](l *link, m calls.Method[Req, Resp], req Req, onFull func()) (Resp, error) {
	s := l.service
	var silence presence.Silence
	for {
		if s.Route.SelfUnavailable() {
			return *new(Resp), mqtt.ErrUnavailable
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(l.ctx, attemptTimeout)
		resp, err := ask(ctx, s, m, req)
		cancel()
		if isDiskFull(err) {
			onFull()
		} else if !errors.Is(err, mqtt.ErrUnavailable) {
			return resp, err
		}
		if !wake.Pause(l.ctx, retryPause) {
			return resp, err
		}
		evidence := s.Reach.OfPartition(s.Route.Metadata.Latest().Find(statePartition))
		silence.Add(min(time.Since(began), attemptTimeout), evidence)
		if silence.EndsHolding(cutOffTimeout) {
			return resp, err
		}
	}
}

// unanswered reports whether an error is anything but one of the coordinator's two refusals.
func unanswered(err error) bool {
	code := api.CodeOf(err)
	return code != errLeaseEnded.Code && code != errNoSource.Code
}

// query is ask for the calls that every connection may make at once.
func query[Req, Resp any](ctx context.Context, s *Service, m calls.Method[Req, Resp], req Req) (resp Resp, _ error) {
	err := s.inQuerySlot(ctx, func() (err error) {
		resp, err = ask(ctx, s, m, req)
		return err
	})
	return resp, err
}

func (s *Service) inQuerySlot(ctx context.Context, f func() error) error {
	select {
	case s.queries <- struct{}{}:
		defer func() { <-s.queries }()
		return f()
	case <-ctx.Done():
		return mqtt.ErrUnavailable
	}
}

func (s *Service) base(ctx context.Context, id api.PartitionID) (record.Offset, error) {
	if base, ok := s.bases.Load(id); ok {
		return base.(record.Offset), nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	base, err := query(ctx, s, methodBase, id)
	if err == nil {
		s.bases.Store(id, base)
	}
	return base, err
}

// retained and retainedPages run in a query's slot.
func (sp *space) retained(ctx context.Context, filter, from string) (page state.Page, _ error) {
	reply, err := ask(ctx, sp.service, methodRetained, retainedRequest{sp.tenant, filter, from})
	if err == nil {
		err = state.Decode(reply, &page)
	}
	return page, err
}

// retainedPages returns the next page of the first lookup, and perhaps those of the following ones.
func (sp *space) retainedPages(ctx context.Context, lookups []*lookup) ([]state.Page, error) {
	if !sp.service.ordered() {
		page, err := sp.retained(ctx, lookups[0].Filter, lookups[0].from)
		return []state.Page{page}, err
	}
	requests := make([]retainedRequest, len(lookups))
	for i, l := range lookups {
		requests[i] = retainedRequest{sp.tenant, l.Filter, l.from}
	}
	replies, err := ask(ctx, sp.service, methodRetainedPages, requests)
	pages := make([]state.Page, len(replies))
	for i := 0; i < len(replies) && err == nil; i++ {
		err = state.Decode(replies[i], &pages[i])
	}
	return pages, err
}
