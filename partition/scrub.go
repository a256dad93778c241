package partition

import (
	"context"

	"github.com/flotilla-log/flotilla/raftlog"
)

// Scrub reads the files of the replica's log and checks them; see raftlog.Log.Scrub for pace. Damage fails the replica,
// as in any other read, and is returned as a *raftlog.DamageError. It may run beside everything else, and ends with
// ErrClosed or another error when the replica closes.
func (r *Replica) Scrub(ctx context.Context, pace func(ctx context.Context, bytes int) error) error {
	if err := r.broken(); err != nil {
		return err
	}
	return r.log.Scrub(ctx, pace)
}

// ScrubAfter is Scrub that can be resumed; see raftlog.Log.ScrubAfter.
func (r *Replica) ScrubAfter(
	ctx context.Context, after raftlog.Index, pace func(ctx context.Context, bytes int) error, checked func(raftlog.Index),
) error {
	if err := r.broken(); err != nil {
		return err
	}
	return r.log.ScrubAfter(ctx, after, pace, checked)
}
