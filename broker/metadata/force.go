package metadata

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/shim"
	"github.com/flotilla-log/flotilla/partition/transport/election"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Position returns the current term, and the index and term of the last entry of this member's log.
func (n *Node) Position() (term, lastIndex, lastTerm uint64) {
	lastIndex, lastTerm = election.WithStats{Raft: n.raft}.LastEntry()
	return n.raft.CurrentTerm(), lastIndex, lastTerm
}

// Preview returns the State that this member would have if its whole log were committed. A member that has restarted
// without a quorum has applied only its last snapshot. Preview reads the snapshot and the log, and changes nothing.
func (n *Node) Preview() (s *State, err error) {
	if !shim.Apart(func() { s, err = n.replay() }) { // logStore.GetLog ends its goroutine at a corrupt entry
		return nil, ErrDamaged
	}
	return s, err
}

func (n *Node) replay() (*State, error) {
	f, next := newFSM(), uint64(1)
	f.levels = n.cfg.Levels
	snapshots, err := n.logs.snapshots.List()
	if err != nil {
		return nil, fmt.Errorf("metadata: list snapshots: %w", err)
	}
	if len(snapshots) > 0 {
		_, content, err := n.logs.snapshots.Open(snapshots[0].ID)
		if err == nil {
			err = f.Restore(content)
		}
		if err != nil {
			return nil, fmt.Errorf("metadata: read snapshot: %w", err)
		}
		next = snapshots[0].Index + 1
	}
	for last := n.raft.LastIndex(); next <= last && f.halted == nil; next++ {
		var e raft.Log
		if err := n.logs.GetLog(next, &e); err != nil {
			return nil, fmt.Errorf("metadata: read entry %d: %w", next, err)
		}
		if e.Type == raft.LogCommand {
			f.Apply(&e)
		}
	}
	return f.state.Load(), f.halted
}

// Force makes this member the group's only voter in a term, and keeps its whole log. The caller must have made sure
// that no other member can be elected, or be forced.
//
// broker.json gets the feature level first, so that an older release never meets the command. The command and the
// configuration are then stored in one write, and so no broker ever has the forced metadata without the command.
func (n *Node) Force(ctx context.Context, term uint64, begin *BeginRecovery) error {
	data, err := encodeCommand(randomName(), begin)
	if err != nil {
		return err
	}
	if err := n.cfg.Identity.setLevel(max(n.cfg.Identity.Level(), feature.Recovery)); err != nil {
		return err
	}
	if err := n.group.ForceSoleVoter(ctx, term, election.WithStats{Raft: n.raft}.LastEntry, data); err != nil {
		return fmt.Errorf("metadata: %w", err)
	}
	n.fsm.changed.Notify()
	n.elector.Consider()
	return nil
}
