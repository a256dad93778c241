package metadata

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/partition/rounds"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// methodReadIndex asks the leader for the index of the last committed command. Older releases lack it.
var methodReadIndex = calls.Method[struct{}, uint64]{Number: peercall.MetadataReadIndex, Request: calls.Nothing,
	Response: calls.Uint[uint64]}

// lagPatience is how long Sync waits for committed entries before it asks for a barrier. Raft resends entries that were
// lost with a connection only with the next entry, or after Timing.CommitDelay.
const lagPatience = 50 * time.Millisecond

// Sync returns when this broker's State contains everything that was committed when Sync was called. It normally writes
// nothing and involves only the voters. ErrNoLeader, ErrClosed.
func (n *Node) Sync(ctx context.Context) error {
	for barrier := false; ; {
		index, err := n.committed(ctx, barrier)
		switch {
		case err == nil && barrier:
			return n.waitApplied(ctx, index)
		case err == nil && n.appliesSoon(ctx, index):
			return nil
		case !barrier && (err == nil || errors.Is(err, transport.ErrNoHandler)):
			barrier = true
			continue
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w (%w)", ErrNoLeader, ctx.Err(), err)
		case <-n.ctx.Done():
			return ErrClosed
		case <-time.After(retryEvery):
		}
	}
}

// appliesSoon waits for the command at index, for as long as the state machine makes progress.
func (n *Node) appliesSoon(ctx context.Context, index uint64) bool {
	for {
		before := n.fsm.index.Load()
		soon, cancel := context.WithTimeout(ctx, lagPatience)
		err := n.waitApplied(soon, index)
		cancel()
		if err == nil || n.fsm.index.Load() == before {
			return err == nil
		}
	}
}

// committed asks the leader for the index of the last command that is committed by now.
func (n *Node) committed(ctx context.Context, barrier bool) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	if n.IsLeader() {
		if barrier {
			return n.barrier(ctx)
		}
		return n.reads.Do(ctx)
	}
	addr, _ := n.raft.LeaderWithID()
	if addr == "" {
		return 0, ErrNoLeader
	}
	ctx, stop := n.untilReplaced(ctx, addr)
	defer stop()
	if barrier {
		p, err := n.progress(ctx, addr, true)
		return p.Applied, err
	}
	index, err := methodReadIndex.Call(ctx, n.cfg.Transport, addr, struct{}{})
	return index, withoutCode(err)
}

func (n *Node) serveReadIndex(ctx context.Context, _ struct{}) (uint64, error) {
	return n.reads.Do(ctx)
}

// barrier makes sure, as the leader, that everything committed is applied here: the barrier is itself committed by the
// quorum, so this node still led when it was called.
func (n *Node) barrier(ctx context.Context) (uint64, error) {
	if err := waitFuture(ctx, n.raft.Barrier(attemptTimeout)); err != nil {
		return 0, err
	}
	return n.fsm.index.Load(), nil
}

// readIndex finds the last committed command at the leader (Raft dissertation, section 6.4). Concurrent callers share a
// round, and the running round owns the fields.
type readIndex struct {
	rounds.Doer[uint64]
	n       *Node
	term    uint64 // in which this node has last committed a barrier
	scanned uint64 // a committed index
	command uint64 // no command lies after this one and at or before scanned
}

func newReadIndex(n *Node) *readIndex {
	r := &readIndex{n: n}
	r.Doer = rounds.New(attemptTimeout, r.find)
	return r
}

func (r *readIndex) find(ctx context.Context) (uint64, error) {
	n := r.n
	term, commit := n.raft.CurrentTerm(), n.raft.CommitIndex()
	if !n.IsLeader() {
		return 0, ErrNotLeader
	}
	if term == r.term && r.scan(commit) {
		return r.command, n.confirm(ctx, term)
	}
	// A new leader knows the commit index only after it has committed an entry of its own.
	index, err := n.barrier(ctx)
	if err == nil && n.raft.CurrentTerm() == term {
		r.term, r.scanned, r.command = term, commit, index
	}
	return index, err
}

// scan finds the last command up to commit. State machines never see the other entries, so nobody can wait for those.
// The leader's applied index is not enough, as a follower may be ahead of it. scan fails if the entries were trimmed.
func (r *readIndex) scan(commit uint64) bool {
	r.command = max(r.command, r.n.fsm.index.Load())
	for i := commit; i > max(r.scanned, r.command); i-- {
		var e raft.Log
		if r.n.logs.backendGet(i, &e) != nil {
			return false
		}
		if e.Type == raft.LogCommand {
			r.command = i
		}
	}
	r.scanned = commit
	return true
}

// confirm returns nil if a quorum has taken this node for the leader of the term since the call began.
func (n *Node) confirm(ctx context.Context, term uint64) error {
	var asked sync.WaitGroup
	defer asked.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	servers, self := n.configuration().Servers, n.serverID()
	answers, voters := make(chan error, len(servers)), 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		if voters++; s.ID == self {
			answers <- nil
		} else {
			asked.Go(func() { answers <- n.group.Confirm(ctx, s.ID, s.Address, term) })
		}
	}
	agreed, failure := 0, ErrNotLeader
	for range voters {
		if err := <-answers; err != nil {
			failure = err
		} else if agreed++; 2*agreed > voters && n.raft.CurrentTerm() == term {
			return nil
		}
	}
	return failure
}
