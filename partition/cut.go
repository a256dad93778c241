package partition

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/raftlog"
)

// Pin suspends the removal and compaction of segments; see raftlog.Pin.
func (r *Replica) Pin() (raftlog.Pin, error) { return r.log.Pin() }

// Pinned reports whether the replica has a Pin.
func (r *Replica) Pinned() bool { return r.log.Pinned() }

// SaltAt identifies the version of the segment with an entry; see raftlog.Log.SaltAt.
func (r *Replica) SaltAt(i raftlog.Index) uint64 { return r.log.SaltAt(i) }

// HoldCommands makes Propose wait until a channel is closed. Batches and markers are not held. It replaces an earlier
// hold.
func (r *Replica) HoldCommands(until <-chan struct{}) { r.hold.Store(&until) }

func (r *Replica) awaitHold(ctx context.Context) error {
	for until := r.hold.Load(); until != nil; until = r.hold.Load() {
		select {
		case <-*until:
			r.hold.CompareAndSwap(until, nil)
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", r.cfg.Name, ctx.Err())
		}
	}
	return nil
}

// Cut returns a state that includes every entry that this replica knew to be committed at the call. On a leader, that
// is all that any replica can have served, if ConfirmLeader succeeds afterwards.
func (r *Replica) Cut(ctx context.Context) (raftlog.Checkpoint, error) {
	for committed := raftlog.Index(r.raft.CommitIndex()); r.passed() < committed; {
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return raftlog.Checkpoint{}, fmt.Errorf("%s: %w", r.cfg.Name, ctx.Err())
		}
	}
	s := r.state
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.torn {
		return raftlog.Checkpoint{}, fmt.Errorf("%s: %w", r.cfg.Name, ErrFailed)
	}
	if r.fsm.lastCheckpoint <= s.applied {
		return s.checkpoint(s.applied, s.appliedTerm)
	}
	// A segment ends with entries that raft does not apply, and the log may already be trimmed up to there.
	var last raft.Log
	if err := r.log.GetLog(uint64(r.fsm.lastCheckpoint), &last); err != nil {
		return raftlog.Checkpoint{}, fmt.Errorf("%s: %w", r.cfg.Name, err)
	}
	return s.checkpoint(r.fsm.lastCheckpoint, last.Term)
}
