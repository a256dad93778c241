package partition

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Mode says who may append to a partition. The values are stored.
type Mode uint8

const (
	// ModeWritable accepts the batches of producers.
	ModeWritable Mode = iota
	// ModeMirror accepts only the batches of a MirrorWriter.
	ModeMirror
	// ModeReadOnly is for the source of a switchover. It accepts only the markers of transactions that are still open.
	ModeReadOnly
	// ModePromoting follows ModeMirror until the open transactions are aborted. It cannot be requested.
	ModePromoting
)

// mirrored reports whether the producer IDs in the state are those of another cluster.
func (m Mode) mirrored() bool { return m == ModeMirror || m == ModePromoting }

// Role is a mode with an epoch that grows with each change. A partition ignores roles older than its own.
type Role struct {
	Mode  Mode
	Epoch uint64
}

// ErrReadOnly refuses a producer's batch in any mode but ModeWritable. Nothing was stored.
var ErrReadOnly = errors.New("the topic is read-only")

// roleRetry is the pause between a leader's attempts to take the role in its settings.
const roleRetry = 100 * time.Millisecond

// MirrorState is the applied state of a partition's role.
type MirrorState struct {
	Role
	// Offset was the end when the mode began. After a promotion, it is the first offset that is not the source's.
	Offset record.Offset
	// End is the high watermark. In ModeReadOnly it is final once no transaction is open.
	End              record.Offset
	OpenTransactions int
	CaughtUp         bool   // the mirror has reached the source's end at least once
	Begun            bool   // the mirror has held records or has caught up, so it may not skip to the source's log start
	Stopped          string // why the mirror accepts nothing more in this epoch
	LastAppend       time.Time
}

// MirrorState returns the applied state. A follower may be a moment behind its leader.
func (r *Replica) MirrorState() MirrorState {
	s := r.state
	s.mu.RLock()
	defer s.mu.RUnlock()
	m := &s.mirror
	out := MirrorState{Role: m.role, Offset: m.offset, End: s.next, OpenTransactions: s.producers.open.len,
		CaughtUp: m.flags&mirrorCaughtUp != 0, Begun: m.flags != 0, Stopped: m.stopped}
	if s.lastBatch != 0 {
		out.LastAppend = time.Unix(0, s.lastBatch)
	}
	return out
}

// Mirrored reports whether the partition is a mirror that has not been fully promoted.
func (r *Replica) Mirrored() bool { return r.role().Mode.mirrored() }

// ReadOnly reports whether the partition is a mirror, or the source of a switchover.
func (r *Replica) ReadOnly() bool { return r.role().Mode != ModeWritable }

func (r *Replica) role() Role {
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	return r.state.mirror.role
}

// precedes reports whether a partition in role a has yet to take role b.
func (a Role) precedes(b Role) bool {
	return a.Epoch < b.Epoch || a.Epoch == b.Epoch && a.Mode == ModePromoting
}

// checkWritable decides about a producer's batch. The role in the settings counts before it is replicated, so a new
// mirror is never writable.
func checkWritable(name string, applied, wanted Role) error {
	mode := applied.Mode
	if applied.precedes(wanted) {
		mode = wanted.Mode
	}
	switch {
	case mode == ModeMirror:
		return fmt.Errorf("%s: %w: it is a mirror; write to its source, or promote it", name, ErrReadOnly)
	case mode == ModeReadOnly:
		return fmt.Errorf("%s: %w: it is being switched over to another cluster", name, ErrReadOnly)
	case applied.Mode != ModeWritable:
		return fmt.Errorf("%s: %w: the partition is about to become writable", name, ErrBusy)
	}
	return nil
}

// SetRole replicates a role unless the partition has it or a newer one, and returns the state of a confirmed leader.
// Leaving ModeMirror is a promotion. Entering it fails with ErrBusy while a transaction is open. The call may be
// repeated after any error.
func (r *Replica) SetRole(ctx context.Context, role Role) (MirrorState, error) {
	if role.Mode >= ModePromoting {
		return MirrorState{}, fmt.Errorf("%s: %w: mode %d", r.cfg.Name, errCommand, role.Mode)
	}
	select {
	case r.roleChange <- struct{}{}:
		defer func() { <-r.roleChange }()
	case <-ctx.Done():
		return MirrorState{}, fmt.Errorf("%s: %w", r.cfg.Name, ctx.Err())
	}
	term, err := r.Serving()
	for err == nil && r.role().precedes(role) {
		err = r.stepToRole(ctx, role)
	}
	if err == nil {
		err = r.ConfirmLeader(ctx, term)
	}
	return r.MirrorState(), err
}

func (r *Replica) stepToRole(ctx context.Context, role Role) error {
	switch now := r.MirrorState(); {
	case now.Mode == ModeMirror && role.Mode != ModeMirror:
		// The abort markers take offsets that the source uses for other batches. So mirroring ends first, for every
		// later leader too.
		role.Mode = ModePromoting
	case now.Mode == ModePromoting && now.OpenTransactions > 0:
		return r.abortMirrored(ctx)
	case now.Mode != ModeMirror && role.Mode == ModeMirror && now.OpenTransactions > 0:
		return fmt.Errorf("%s: %w: %d transactions are still open", r.cfg.Name, ErrBusy, now.OpenTransactions)
	}
	_, err := r.submit(ctx, submission{enter: func(s *sequencer, sub submission) error {
		s.enqueue(&proposal{future: s.raft.propose(roleCommand{role, s.term}.encode(), nil), reply: sub.reply})
		s.setPhase(phaseOpening) // nothing follows until a barrier has shown which role holds
		return nil
	}})
	return err
}

func (r *Replica) abortMirrored(ctx context.Context) error {
	w, err := r.openWriter(ctx, ModePromoting)
	if err != nil {
		return err
	}
	for _, t := range w.transactions() {
		if err := w.abort(ctx, t, nil); err != nil {
			return err
		}
	}
	return w.Flush(ctx)
}

// considerRole starts takeRole if the settings have a newer role.
func (r *Replica) considerRole() {
	if wanted := r.settings.Load().Role; wanted.Epoch > 0 && r.role().precedes(wanted) {
		r.takingRole.wakeUp()
	}
}

// takeRole replicates the role in the settings, for as long as this replica leads.
func (r *Replica) takeRole() {
	for r.IsLeader() {
		ctx, cancel := context.WithTimeout(r.stopCtx, proposeTimeout)
		_, err := r.SetRole(ctx, r.settings.Load().Role)
		cancel()
		if err == nil || within(r.stopCtx, roleRetry, r.stopCtx.Done()) {
			return
		}
		r.logger.Debug("the role could not be changed; will retry", "partition", r.cfg.Name, "error", err)
	}
}
