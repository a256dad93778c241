package partition

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// A tombstone, a record without a value, deletes its key. It must not go before all older records of the key have gone,
// and not only here: else a replica that takes a part of the log from one leader, and the rest from another, would have
// an old value and no tombstone, and the key would be back. So the replicas agree. When each has compacted its log up
// to an offset, the leader says so to all, by a command (cleanCommand). Tombstones below that offset may go
// TombstoneAge later, wherever and whenever the next pass comes by. Until then consumers have the time to see them
// (delete.retention.ms).
//
// There is one such offset at a time. The next one follows when the time of the last has passed, so a tombstone stays
// for one to two times TombstoneAge after the compaction. Markers and emptied batches go with it (condense.go).

// cleaned is what the replicas have agreed on. It is part of the replicated state.
type cleaned struct {
	upTo      record.Offset // every replica was compacted up to here
	at        int64         // when that was said, by the state machine's clock, in ns since 1970
	removable record.Offset // tombstones below it may go at once
}

// advance notes that all replicas have been compacted up to another offset.
func (c *cleaned) advance(upTo record.Offset, at int64) {
	if upTo > c.upTo {
		*c = cleaned{upTo: upTo, at: at, removable: c.upTo}
	}
}

// waited says whether consumers have had the time to see the tombstones below upTo.
func (c cleaned) waited(now time.Time, age time.Duration) bool {
	return now.Sub(time.Unix(0, c.at)) >= age
}

// tombstonesUpTo returns the offset below which tombstones may go.
func (c cleaned) tombstonesUpTo(now time.Time, age time.Duration) record.Offset {
	if c.waited(now, age) {
		return c.upTo
	}
	return c.removable
}

// horizon is the offset below which tombstones may go from this replica, and whatever else is left of old records.
func (r *Replica) horizon(s *Compaction, now time.Time) record.Offset {
	return min(r.cleaned().tombstonesUpTo(now, s.TombstoneAge), r.log.Compaction().Clean, r.HeldForTable())
}

func (r *Replica) cleaned() cleaned {
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	return r.state.cleaned
}

// CleanUpTo returns the offset up to which this replica was compacted, if it leads and the others should be asked for
// theirs (Status.Clean). Then AgreeClean is to be called with the least of all.
func (r *Replica) CleanUpTo() (upTo record.Offset, ask bool) {
	s, c, agreed := r.settings.Load(), r.log.Compaction(), r.cleaned()
	if !r.compacts(s) || c.Clean <= agreed.upTo || !r.IsLeader() || r.catchingUp() {
		return 0, false
	}
	return c.Clean, agreed.waited(r.believedNow(), s.Compaction.TombstoneAge)
}

// AgreeClean tells all replicas that each of them was compacted up to an offset. That lets the tombstones of the last
// agreement go at once, so it does nothing unless their time has passed by the current settings.
func (r *Replica) AgreeClean(ctx context.Context, upTo record.Offset) error {
	if upTo <= r.cleaned().upTo || r.catchingUp() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	s, err := r.currentCompaction(ctx)
	if err != nil || !r.cleaned().waited(r.believedNow(), s.TombstoneAge) {
		return err
	}
	_, err = r.propose(ctx, submission{data: cleanCommand{upTo: upTo}.encode(), upkeep: true})
	return err
}

// catchingUp reports whether the partition is a mirror that has not yet reached its source's end. Its tombstones stay,
// because consumers cannot have moved here to see them.
func (r *Replica) catchingUp() bool {
	s := r.MirrorState()
	return s.Mode == ModeMirror && !s.CaughtUp
}
