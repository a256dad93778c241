package partition

// Retention trims the start of a log, and stops at the first unsettled record. In a queue, expiry removes the settled
// records that retention has released behind it. It condenses sealed segments as compaction does, so the survivors keep
// their offsets and indexes. Delivery counts and locks are in the Machine's state, which expiry does not touch.
//
// Each replica expires its own log. Nothing is replicated, and only the segments are stored. For each span it does
// this, in order:
//
//  1. It confirms the topic's settings, and computes up to where retention and the table release records.
//  2. It asks all members of the group where their logs end, and how far they have applied them.
//  3. It waits until it has applied the longest of these logs, and checks that the members are still the same.
//  4. It asks the Machine for the records that it needs, and syncs its log.
//  5. It reads the keys of the span, and condenses it.
//
// The invariants:
//
//  1. A record goes only if there was a moment at which retention had released it and no reader needed it. A trim could
//     have removed it then, had it been at the start. Steps 2 and 3 ensure that a replica which lags or is cut off does
//     not judge by an old state, in which a later seek or subscription is missing. A reader that goes back after that
//     moment gets what retention keeps and what is unsettled for any reader. It may or may not get the other records.
//  2. Every member has applied the entries of a gap, so replication never has to carry one. A new member copies files.
//  3. A checkpoint covers a gap, so no replica replays one. Machine commands therefore go too, unless the Machine
//     reads them again.
//  4. Transaction markers stay, because an aborted record may stay in another segment.
//  5. The last record of each key in a span stays, and so the key's latest in the log. Otherwise an older value would
//     become the latest, for a client, a mirror or a setting that this replica knows nothing of.
//  6. The log's last record stays. Several Kafka clients cannot reach an end that is a gap.
//
// A crash leaves the old segments or the new one (raftlog.Log.Condense). The sync in step 4 ensures that the replica
// still has the entries which settled the removed records. After a restart, it looks at each condensed segment once.
//
// A segment is due when at least half of its records can go, so expiry writes no more records than it removes. The
// segment with the oldest needed record is due only together with a later one, so a queue that is settled in order is
// never rewritten. Small condensed segments are merged into the next span.
//
// Expiry does not run while a member does not answer, or in these logs:
//
//   - A mirror or a demoted source, because the other cluster decides what is needed.
//   - One with tiered storage, whose objects cannot be rewritten.
//   - One with compaction or a key index, which keep their own account of the records of each key.
//   - One with flush=os, because a majority could lose the entries of a gap, and could not get them again.

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	// expiryMergeShare bounds the condensed segments that are merged into a span: segment.bytes divided by this.
	expiryMergeShare = 8
	// expiryPausePerRange is the pause after a pass, for each range that the Machine has listed. It limits the reading
	// of long lists.
	expiryPausePerRange = time.Millisecond
	// A replica waits for so long until it has applied the other members' entries, and looks so often.
	catchUpTimeout, catchUpPoll = 5 * time.Second, 10 * time.Millisecond
)

// ErrNotExpired ends a pass of expiry when the settings or the other members cannot be confirmed. Try again later.
var ErrNotExpired = errors.New("the settings or the other replicas cannot be confirmed")

// MemberProgress is how far one member of a group is.
type MemberProgress struct{ Applied, Last raftlog.Index }

// Expiry removes the settled records of one replica that lie behind unsettled ones. One goroutine at a time uses it.
type Expiry struct {
	Replica *Replica
	// Ask returns the progress of another member at a time during the call.
	Ask func(context.Context, raft.Server) (MemberProgress, error)
	// MemoryBytes bounds the list of needed records and the table of keys, which get half each.
	MemoryBytes int64

	// kept has the records that were needed in a segment when a pass looked at it, by its first index.
	kept   map[raftlog.Index]int64
	paused time.Time // no pass begins before
}

// MayExpire reports whether retention has released a whole segment behind the oldest needed record. It only looks at
// memory.
func (r *Replica) MayExpire() bool {
	s := r.settings.Load()
	released := r.released(s)
	if released == 0 {
		return false
	}
	first := r.firstNeeded(s)
	return slices.ContainsFunc(r.log.Segments(), func(seg raftlog.SegmentInfo) bool {
		return seg.Sealed && seg.BaseOffset > first && seg.NextOffset <= released
	})
}

// ExpiryBacklog is the size of the segments that a pass may have to read. It only looks at memory.
func (r *Replica) ExpiryBacklog() int64 {
	s := r.settings.Load()
	whole := slices.DeleteFunc(r.log.Segments(), func(seg raftlog.SegmentInfo) bool { return seg.Condensed })
	bytes, _ := sizeBetween(whole, r.firstNeeded(s), r.released(s), record.Gaps{})
	return bytes
}

// released is the offset before which expiry may remove settled records. It is 0 in a log without expiry.
func (r *Replica) released(s *Settings) record.Offset {
	_, sparse := r.cfg.Machine.(SparseKeeper)
	if !sparse || !s.KeepUnsettled || r.broken() != nil || r.ReadOnly() {
		return 0
	}
	tiered, keyed := s.Tiering.Enabled || r.hasArchived(), s.Compaction.Enabled || s.KeyIndex
	if tiered || keyed || s.Flush == raftlog.DurabilityOS {
		return 0
	}
	return min(retainedFrom(r.log.Segments(), s, r.believedNow()), r.Offsets().Stable, r.HeldForTable())
}

// Run makes one pass over the segments that are due. pace is as for Compact, which must not run at the same time.
func (e *Expiry) Run(ctx context.Context, pace func(context.Context, int) error) (Compacted, error) {
	if time.Now().Before(e.paused) {
		return Compacted{}, nil
	}
	c := &compactor{r: e.Replica, pace: pace}
	if err := e.pass(ctx, c); err != nil {
		return c.done, fmt.Errorf("%s: removal of settled records: %w", e.Replica.cfg.Name, err)
	}
	return c.done, nil
}

func (e *Expiry) pass(ctx context.Context, c *compactor) error {
	r := e.Replica
	// This plan only spares the other brokers the questions when nothing is due.
	s := r.settings.Load()
	end := r.released(s) // what is released later waits for the next pass, so that other replicas get their turns
	p, err := e.plan(s, end, 0, math.MaxUint64)
	for after := raftlog.Index(0); err == nil && p.due; after = p.last.LastIndex {
		p, err = e.confirmedPlan(ctx, after)
		if err != nil || !p.due {
			break
		}
		err = e.condense(ctx, c, p)
		if err != nil && r.log.FirstOffset() > p.first.BaseOffset {
			err = nil // a trim was faster
		}
		if p.last.NextOffset >= end {
			break
		}
	}
	return err
}

// confirmedPlan does steps 1 to 4, for the segments after an entry.
func (e *Expiry) confirmedPlan(ctx context.Context, after raftlog.Index) (expiryPlan, error) {
	r := e.Replica
	s := *r.settings.Load()
	if r.cfg.CurrentSettings != nil {
		current, ok := r.cfg.CurrentSettings(ctx)
		if !ok {
			return expiryPlan{}, ErrNotExpired
		}
		s = current.withDefaults()
	}
	released := r.released(&s)
	applied, err := e.catchUp(ctx)
	if err != nil {
		return expiryPlan{}, fmt.Errorf("%w: %w", ErrNotExpired, err)
	}
	if r.ReadOnly() {
		return expiryPlan{}, ErrNotExpired
	}
	p, err := e.plan(&s, released, after, applied)
	if err != nil {
		return p, err
	}
	return p, r.log.Sync()
}

// catchUp returns when this replica has applied all that was committed at the call. The result is the last entry that
// all members have applied.
func (e *Expiry) catchUp(ctx context.Context) (applied raftlog.Index, _ error) {
	r := e.Replica
	before := r.Status()
	applied, last := raftlog.Index(before.AppliedIndex), raftlog.Index(before.LastIndex)
	for _, server := range before.Servers {
		if server.ID == before.LocalID {
			continue
		}
		member, err := e.Ask(ctx, server)
		if err != nil {
			return 0, err
		}
		applied, last = min(applied, member.Applied), max(last, member.Last)
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for r.passed() < last {
		select {
		case <-time.After(catchUpPoll):
		case <-ctx.Done():
			return 0, fmt.Errorf("entry %d is not applied: %w", last, ctx.Err())
		}
	}
	if now := r.Status(); !now.ConfigurationCommitted || !slices.Equal(now.Servers, before.Servers) {
		return 0, errors.New("the members are changing")
	}
	return applied, nil
}

// plan finds the first span that is due among the entries after one index and up to another.
func (e *Expiry) plan(s *Settings, released record.Offset, after, upTo raftlog.Index) (expiryPlan, error) {
	r := e.Replica
	k, ok := r.cfg.Machine.(SparseKeeper)
	if !ok || released == 0 {
		return expiryPlan{}, nil
	}
	segments := r.log.Segments() // first: the Machine has applied all that their checkpoints cover
	needs, err := r.needsBefore(released, k, e.MemoryBytes/2)
	if err != nil {
		return expiryPlan{}, err
	}
	e.paused = time.Now().Add(time.Duration(needs.added) * expiryPausePerRange)
	e.kept = keptIn(segments, e.kept)
	p := findExpired(expirable(segments, needs, upTo), needs, e.kept, after, s.SegmentBytes/expiryMergeShare)
	p.keep = func(command []byte) bool { return command[0] >= ownCommandMin || k.Rereads(command) }
	return p, nil
}

// condense does step 5.
func (e *Expiry) condense(ctx context.Context, c *compactor, p expiryPlan) error {
	r := e.Replica
	neededInSpan := p.needs.count(p.first.BaseOffset, p.last.NextOffset)
	neededInLast := p.needs.count(p.last.BaseOffset, p.last.NextOffset)
	if err := e.keepLatestOfEachKey(ctx, c, p); err != nil {
		return err
	}
	if p.needs.count(p.last.BaseOffset, p.last.NextOffset) > int64(p.last.NextOffset-p.last.BaseOffset)/2 {
		e.kept[p.last.FirstIndex] = neededInLast // it has too many different keys
		return nil
	}
	var records int64
	counted := p.first.BaseOffset
	edit := func(batch []byte) ([]byte, error) {
		h, err := record.ParseHeader(batch)
		if err != nil {
			return nil, err
		}
		out, err := r.keepNeeded(batch, h, p.needs)
		if err == nil && h.BaseOffset >= counted { // the log may ask twice
			records += int64(h.Count) - int64(record.CountOf(out))
			counted = h.Next()
		}
		return out, err
	}
	saved, err := r.log.CondenseCommands(ctx, p.first.FirstIndex, p.last.FirstIndex, edit, p.keep, c.step)
	if err != nil {
		return err
	}
	c.done.Records += records
	c.done.Bytes += saved
	e.kept[p.first.FirstIndex] = neededInSpan
	return nil
}

// keepLatestOfEachKey adds the last record of each key in the span to the plan's needs. Where the keys exceed the
// memory, it adds all further records.
func (e *Expiry) keepLatestOfEachKey(ctx context.Context, c *compactor, p expiryPlan) error {
	from, to := max(p.first.BaseOffset, e.Replica.log.FirstOffset()), p.last.NextOffset
	c.keys, c.end = newOffsetMap(min(from, to), to, e.MemoryBytes/2), from
	if err := c.readKeys(ctx, dirty{to: to}); err != nil {
		return err
	}
	p.needs.KeepFrom(c.end)
	for _, slot := range c.keys.slots {
		if slot.next != 0 {
			p.needs.Keep(slot.next-1, slot.next)
		}
	}
	p.needs.normalize()
	return nil
}

// keepNeeded returns a batch without the records that are not needed.
func (r *Replica) keepNeeded(batch []byte, h record.Header, needs *Needs) ([]byte, error) {
	needed := needs.count(h.BaseOffset, h.Next())
	switch {
	case h.Count == 0:
		return batch, nil
	case needed == 0:
		return record.BuildEmpty(h.BaseOffset, h.Next(), h.LeaderEpoch), nil
	case needed == int64(h.Next()-h.BaseOffset):
		return batch, nil
	}
	var keptUntil record.Offset
	out, _, err := record.Filter(batch, r.cfg.Limits.StateBytes, func(rec *record.Record) bool {
		if end := min(needs.groupEnd(rec), h.Next()); needs.count(rec.Offset, end) > 0 {
			keptUntil = max(keptUntil, end)
		}
		return rec.Offset < keptUntil
	})
	if err == nil && len(out) >= len(batch) { // the producer may have compressed it better
		return batch, nil
	}
	return out, err
}
