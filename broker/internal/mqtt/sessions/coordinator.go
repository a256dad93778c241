package sessions

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	pollWait   = time.Second
	pollEvents = 8192
)

// coordinator leads the state's partition for one term.
type coordinator struct {
	*Service
	*machine
	term    *service.Term
	replica *replicas.Replica
	heard   sync.Map // the leases that have called since the last tick
	full    sync.Map // the partitions that had no space for their batch, until the next attempt
	// searched has the restored partitions for which findRestored has nothing more to find.
	searched sync.Map
	// newFrom is the first partition ID that the coordinator has not seen. A later partition that serves MQTT has done
	// so since it was created.
	newFrom    atomic.Uint64
	storedFull *pool.Warning
	crossed    sync.Map // the IDs of the due wills that crossWills has handled
	gate       *moves.Gate
	tallies    tallies
	survey     survey
	linksTurn  chan struct{} // see withLinks
}

// hosted implements service.PayloadCarrier.
type hosted struct {
	*service.Leadership[coordinator]
	machine *machine
	gate    *moves.Gate
}

func (h *hosted) Machine() service.Machine { return h.machine }
func (h *hosted) Moves() *moves.Gate       { return h.gate }
func (h *hosted) TopicsChanged()           {}
func (h *hosted) CarriesPayloads()         {}

var _ service.PayloadCarrier = (*hosted)(nil)

// NewService returns the service of mqtt.StateTopic's partition.
func (s *Service) NewService(h *replicas.Replica) service.Service {
	m, gate := newMachine(), new(moves.Gate)
	return &hosted{service.NewLeadership(h, func(t *service.Term) (*coordinator, func()) {
		c := &coordinator{Service: s, machine: m, term: t, replica: h, linksTurn: make(chan struct{}, 1),
			storedFull: pool.NewWarning(s.Route.Logger, storedPool), gate: gate}
		m.journal.Stop()
		c.newFrom.Store(uint64(s.Route.Metadata.Latest().NextGroup))
		for _, loop := range []func(context.Context){c.expire, c.followMetadata, c.routeWills, c.forward, c.dispatch} {
			t.Go(func() { loop(t.Context()) })
		}
		t.Go(func() { c.followLinks(t.Context()) })
		return c, m.journal.Stop
	}), m, gate}
}

func (s *Service) coordinator() (*coordinator, error) {
	h, err := s.Route.LedHereNow(statePartition)
	if err != nil {
		return nil, err
	}
	return coordinatorOf(h)
}

func coordinatorOf(h *replicas.Replica) (*coordinator, error) {
	if hosted, ok := h.Service().(*hosted); ok {
		return hosted.Current()
	}
	return nil, api.Errorf(api.CodeCoordinatorNotAvailable, "the MQTT coordinator is starting")
}

// confirm asks a quorum whether the term goes on.
func (c *coordinator) confirm(ctx context.Context) error {
	if open := c.replica.Open(); open != nil {
		return c.Route.Confirm(ctx, open, c.term.Number())
	}
	return c.term.Ended()
}

func (c *coordinator) replicate(ctx context.Context, b *state.Batch) ([]state.Outcome, error) {
	if c.term.Over() {
		return nil, c.term.Ended()
	}
	if !c.ordered() && slices.ContainsFunc(b.Commands, func(cmd state.Command) bool { return state.Ordered(cmd.Change) }) {
		return nil, api.Errorf(api.CodeCoordinatorNotAvailable, "the MQTT coordinator has not seen the new feature level")
	}
	b.NowMs = c.Now().UnixMilli()
	result, err := c.replica.Propose(ctx, state.Encode(b))
	outcomes, _ := result.([]state.Outcome)
	refusal, _ := result.(error)
	return outcomes, cmp.Or(err, refusal)
}

// propose replicates changes of the coordinator's own.
func (c *coordinator) propose(ctx context.Context, changes ...state.Change) error {
	for chunk := range slices.Chunk(changes, pollEvents) {
		var b state.Batch
		for _, change := range chunk {
			b.Commands = append(b.Commands, state.Command{Change: change})
		}
		if _, err := c.replicate(ctx, &b); err != nil {
			return err
		}
	}
	return nil
}

// waitFor returns when done is true for the state, or with false when ctx or the term ends.
func (c *coordinator) waitFor(ctx context.Context, done func(*state.State) bool) (ok bool) {
	for ctx.Err() == nil {
		applied := c.applied.Wait()
		c.read(func(s *state.State) { ok = done(s) })
		if ok {
			return true
		}
		select {
		case <-applied:
		case <-ctx.Done():
		case <-c.term.Context().Done():
			return false
		}
	}
	return false
}

func (c *coordinator) onBatch(ctx context.Context, encoded []byte) (reply batchReply, _ error) {
	var b state.Batch
	if err := state.Decode(encoded, &b); err != nil {
		return reply, err
	}
	c.heard.Store(b.Lease, true)
	c.promoteBefore(ctx, &b)
	if err := c.expireBefore(ctx, &b); err != nil {
		return reply, err
	}
	outcomes, err := c.replicate(ctx, c.admit(&b))
	c.read(func(s *state.State) {
		for i, outcome := range outcomes {
			reply.outcomes = append(reply.outcomes, byte(c.withThrottle(s, &b, i, outcome)))
			if !returnsSession(b.Commands[i].Change, outcome) {
				continue
			}
			var stored []byte
			x := s.SessionOf(state.Conn{Lease: b.Lease, Number: b.Commands[i].Conn})
			if x != nil && (outcome == state.Present || x.Behind) {
				stored = state.Encode(x)
			}
			reply.sessions = append(reply.sessions, stored)
		}
	})
	return reply, err
}

func (c *coordinator) onPoll(ctx context.Context, req pollRequest) ([]byte, error) {
	c.heard.Store(req.lease, true)
	waiting, cancel := context.WithTimeout(ctx, pollWait)
	defer cancel()
	var events state.Events
	ended := false
	c.waitFor(waiting, func(s *state.State) bool {
		l := s.Leases[req.lease]
		ended = l == nil
		if !ended && req.seen-l.Acknowledged < uint64(len(l.Events)) {
			unseen := l.Events[req.seen-l.Acknowledged:]
			events = slices.Clone(unseen[:min(len(unseen), pollEvents)])
		}
		return ended || len(events) > 0
	})
	if ended {
		return nil, cmp.Or[error](c.confirm(ctx), errLeaseEnded)
	}
	return state.Encode(&events), nil
}

// onRetained answers with every retained message that was in the log before the call.
func (c *coordinator) onRetained(ctx context.Context, req retainedRequest) ([]byte, error) {
	if err := c.confirm(ctx); err != nil {
		return nil, err
	}
	return c.retainedPage(ctx, req)
}

// onRetainedPages is onRetained for as many requests as fit a reply, and at least for the first.
func (c *coordinator) onRetainedPages(ctx context.Context, requests []retainedRequest) (pages [][]byte, _ error) {
	if err := c.confirm(ctx); err != nil {
		return nil, err
	}
	for bytes := 0; len(pages) < len(requests) && bytes < roundBytes/2; {
		page, err := c.retainedPage(ctx, requests[len(pages)])
		if err != nil {
			return nil, err
		}
		pages = append(pages, page)
		bytes += len(page)
	}
	return pages, nil
}

func (c *coordinator) retainedPage(ctx context.Context, req retainedRequest) ([]byte, error) {
	var page state.Page
	var lastID uint64
	found := c.waitFor(ctx, func(s *state.State) bool {
		lastID = cmp.Or(lastID, s.LastID)
		if s.Retaining(req.tenant, req.filter, lastID, c.isFull) {
			return false
		}
		page = s.MatchRetained(req.tenant, req.filter, req.from)
		return true
	})
	if !found {
		return nil, api.Errorf(api.CodeRequestTimedOut, "a retained message is still being stored")
	}
	return state.Encode(&page), nil
}

// onBase returns a partition's base. An existing topic that gets a rule begins at its end, so that subscribers do not
// receive its history. For mirrors, see keepsHistory.
func (c *coordinator) onBase(ctx context.Context, id api.PartitionID) (base record.Offset, _ error) {
	known := false
	look := func(s *state.State) { base, known = s.Bases[id] }
	c.read(look)
	if known {
		return base, nil
	}
	source, err := c.source(ctx, id)
	if source == nil {
		return 0, cmp.Or[error](err, errNoSource)
	}
	hasHistory := uint64(id) < c.newFrom.Load() || source.Of.Origin != nil
	if hasHistory && source.Named == "" && !c.keepsHistory(source) {
		base, err = c.endOf(ctx, id)
	}
	if err == nil {
		err = c.propose(ctx, &state.Adopt{Base: state.Ref{Partition: id, Offset: base}})
	}
	c.read(look)
	return base, err
}
