package partition

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// configTimeout bounds how long a change waits for raft to be ready for it.
const configTimeout = 5 * time.Second

// step is one change of the Raft configuration, or a transfer of leadership.
type step struct {
	kind   stepKind
	server raft.Server
}

type stepKind uint8

const (
	stepDone stepKind = iota
	stepWait          // nothing to do until somebody has caught up
	stepRemove
	stepAddNonvoter
	stepAddVoter
	stepTransfer
)

// Reconcile moves the group's Raft configuration by one step at most towards the desired servers, all of them voters.
// It tells whether the configuration is there. The leader calls it again and again. Each call looks only at the present
// configuration, so another leader can go on where this one stopped. caughtUp tells whether a server has nearly the
// whole log and may vote.
//
// The order of the steps keeps the group safe:
//
//   - A server whose address now belongs to another ID has lost its disk. It goes first, which makes room.
//   - Missing servers are added without a vote, and get one when they have caught up.
//   - A leader that is not wanted hands over.
//   - Other servers go last, when all desired ones vote and a majority of them has the log.
func (r *Replica) Reconcile(
	ctx context.Context, desired []raft.Server, caughtUp func(raft.Server) bool,
) (done bool, err error) {
	if len(desired) == 0 {
		return false, fmt.Errorf("%s: reconcile: no servers are desired", r.cfg.Name)
	}
	term, err := r.Serving()
	if err != nil {
		return false, err
	}
	config, index := r.committedConfig()
	next := nextStep(config.Servers, desired, r.cfg.LocalID, caughtUp)
	switch next.kind {
	case stepDone:
		return r.confirm(ctx, config, term)
	case stepWait:
		return false, nil
	}
	err = r.changing(ctx, func() (raft.Future, func(), error) { return r.begin(ctx, next, index) })
	if err != nil {
		return false, fmt.Errorf("reconcile: %s %s: %w", next.kind, next.server.ID, err)
	}
	return false, nil
}

// committedConfig returns a copy of the last committed Raft configuration, and its index.
func (r *Replica) committedConfig() (raft.Configuration, uint64) {
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	return r.state.config.Clone(), uint64(r.state.configIndex)
}

// confirm makes sure that the committed configuration is also the latest, and that a quorum of it takes this replica
// for the leader now.
func (r *Replica) confirm(ctx context.Context, config raft.Configuration, term uint64) (bool, error) {
	if !slices.Equal(r.raft.GetConfiguration().Configuration().Servers, config.Servers) {
		return false, nil
	}
	err := r.changing(ctx, func() (raft.Future, func(), error) {
		return futureFunc(func() error { return r.ConfirmLeader(ctx, term) }), func() {}, nil
	})
	if err != nil {
		return false, fmt.Errorf("reconcile: %w", err)
	}
	return true, nil
}

// futureFunc is a raft.Future that is a function.
type futureFunc func() error

// Error implements raft.Future.
func (f futureFunc) Error() error { return f() }

// String names the step in messages.
func (k stepKind) String() string {
	switch k {
	case stepRemove:
		return "remove"
	case stepAddNonvoter:
		return "add non-voter"
	case stepAddVoter:
		return "add voter"
	case stepTransfer:
		return "transfer leadership to"
	case stepWait:
		return "wait for"
	}
	return "done"
}

// begin takes a step. index is that of the configuration which it was decided on: raft refuses it if there is a newer
// one.
func (r *Replica) begin(ctx context.Context, s step, index uint64) (raft.Future, func(), error) {
	undo := func() {}
	switch s.kind {
	case stepRemove:
		return r.raft.RemoveServer(s.server.ID, index, configTimeout), undo, nil
	case stepAddNonvoter:
		return r.raft.AddNonvoter(s.server.ID, s.server.Address, index, configTimeout), undo, nil
	case stepAddVoter:
		return r.raft.AddVoter(s.server.ID, s.server.Address, index, configTimeout), undo, nil
	case stepTransfer:
		return r.transfer(ctx, &s.server, ReasonReassigned)
	}
	return nil, nil, errors.New("no such step")
}

// nextStep decides. It is a pure function of its arguments.
func nextStep(current, desired []raft.Server, self raft.ServerID, caughtUp func(raft.Server) bool) step {
	for _, s := range current {
		if s.ID != self && replaced(s, desired) && !lastVoter(current, s) {
			return step{stepRemove, s}
		}
	}
	if s, ok := nextMissing(current, desired); ok {
		return s
	}
	for _, s := range current {
		if s.Suffrage != raft.Voter && !wanted(s, desired) {
			return step{stepRemove, s}
		}
	}
	waiting := step{}
	for _, d := range desired {
		if s, ok := find(current, d.ID); ok && s.Suffrage != raft.Voter {
			if caughtUp(s) {
				return step{stepAddVoter, d}
			}
			waiting = step{stepWait, s}
		}
	}
	if waiting.kind == stepWait {
		return waiting
	}
	return nextSurplus(current, desired, self, caughtUp)
}

// nextMissing adds a server that is not there yet, or gives one a new address.
func nextMissing(current, desired []raft.Server) (step, bool) {
	for _, d := range desired {
		s, ok := find(current, d.ID)
		switch {
		case !ok && addressTaken(current, d.Address):
			continue // by a server that could not go first; its turn comes later
		case !ok:
			return step{stepAddNonvoter, d}, true
		case s.Address != d.Address && s.Suffrage == raft.Voter:
			return step{stepAddVoter, d}, true
		case s.Address != d.Address:
			return step{stepAddNonvoter, d}, true
		}
	}
	return step{}, false
}

// nextSurplus removes servers that are not wanted. A leader that is not wanted hands over instead.
//
// At least one desired server votes by now, unless the only voter is a server that was replaced; then nothing can be
// done. A server stays for as long as the others need it for a quorum, since one of them may have lost its disk after
// it was asked.
func nextSurplus(current, desired []raft.Server, self raft.ServerID, caughtUp func(raft.Server) bool) step {
	blocked := step{}
	for _, s := range current {
		switch {
		case s.ID == self || wanted(s, desired) || lastVoter(current, s):
		case quorumWithout(current, s, self, caughtUp):
			return step{stepRemove, s}
		default:
			blocked = step{stepWait, s}
		}
	}
	if blocked.kind == stepWait {
		return blocked
	}
	if _, ok := find(desired, self); ok {
		return step{}
	}
	return handOver(current, desired, caughtUp)
}

// handOver chooses the first desired voter that has caught up, so that one which is down does not hold up the others.
func handOver(current, desired []raft.Server, caughtUp func(raft.Server) bool) step {
	next := step{stepWait, desired[0]}
	for _, d := range desired {
		switch s, ok := find(current, d.ID); {
		case !ok || s.Suffrage != raft.Voter:
		case caughtUp(s):
			return step{stepTransfer, s}
		case next.kind == stepWait:
			next = step{stepTransfer, s} // a transfer waits a while for it
		}
	}
	return next
}

// quorumWithout says whether a majority of the voters other than s has nearly the whole log.
func quorumWithout(current []raft.Server, s raft.Server, self raft.ServerID, caughtUp func(raft.Server) bool) bool {
	voters, ready := 0, 0
	for _, o := range current {
		if o.Suffrage == raft.Voter && o.ID != s.ID {
			voters++
			if o.ID == self || caughtUp(o) {
				ready++
			}
		}
	}
	return ready > voters/2
}

// replaced says whether the server's address is desired under another ID, and the server itself is not.
func replaced(s raft.Server, desired []raft.Server) bool {
	return !wanted(s, desired) && addressTaken(desired, s.Address)
}

func wanted(s raft.Server, desired []raft.Server) bool {
	_, ok := find(desired, s.ID)
	return ok
}

func find(servers []raft.Server, id raft.ServerID) (raft.Server, bool) {
	for _, s := range servers {
		if s.ID == id {
			return s, true
		}
	}
	return raft.Server{}, false
}

func addressTaken(servers []raft.Server, addr raft.ServerAddress) bool {
	for _, s := range servers {
		if s.Address == addr {
			return true
		}
	}
	return false
}

// lastVoter says whether s is the only voter.
func lastVoter(servers []raft.Server, s raft.Server) bool {
	for _, o := range servers {
		if o.Suffrage == raft.Voter && o.ID != s.ID {
			return false
		}
	}
	return s.Suffrage == raft.Voter
}
