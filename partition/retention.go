package partition

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// proposeTimeout bounds the proposals that the replica makes on its own account.
const proposeTimeout = 10 * time.Second

// scheduleUpkeep arms the timer of the next upkeep. A timer costs an idle replica nothing but a little memory; the
// jitter spreads the replicas of a broker.
func (r *Replica) scheduleUpkeep() {
	r.timerMu.Lock()
	defer r.timerMu.Unlock()
	if r.closing.Load() {
		return
	}
	d := r.cfg.Timing.Retention
	d += time.Duration((rand.Float64() - 0.5) * 0.4 * float64(d))
	r.timer = time.AfterFunc(d, func() {
		r.upkeep.wakeUp()
		r.scheduleUpkeep()
	})
}

func (r *Replica) stopUpkeep() {
	r.timerMu.Lock()
	defer r.timerMu.Unlock()
	if r.timer != nil {
		r.timer.Stop()
	}
}

// runUpkeep applies the retention settings, if this replica leads, and retries what the keeper could not do.
func (r *Replica) runUpkeep() {
	if r.broken() != nil {
		return
	}
	_, _ = r.cfg.Guard.Believe(r.cfg.Now(), time.Now()) // followers too: they may lead when the clock jumps
	if r.IsLeader() {
		r.rewindClock()
		r.seq.relieveProducers()
	}
	r.contained(TaskRetention, r.applyRetention)()
	r.considerKeyIndex()
	r.keeper.work.wakeUp()
	if r.IsLeader() {
		r.findArchivedGaps(r.stopCtx)
	}
}

func (r *Replica) applyRetention() {
	if r.IsLeader() {
		if err := r.retain(r.stopCtx); err != nil && !errors.Is(err, ErrNotLeader) && !r.closing.Load() {
			r.logger.Warn("retention could not be applied; will retry", "partition", r.cfg.Name, "error", err)
		}
	} else if s := r.settings.Load(); r.compacts(s) {
		r.rollOld(s) // only sealed segments can be compacted, and each replica compacts its own
	}
}

// retain computes what may go and proposes that, so that all replicas have the same log start.
func (r *Replica) retain(ctx context.Context) error {
	s := r.settings.Load()
	r.rollOld(s)
	start, hw := r.Bounds()
	now, jumped := r.cfg.Guard.Believe(r.cfg.Now(), time.Now())
	if jumped > 0 {
		r.logger.Warn("the clock has jumped ahead: retention ignores the jump until it has lasted a day",
			"partition", r.cfg.Name, "by", jumped)
	}
	cmd := trimCommand{logStart: min(r.retainedFrom(ctx, s, start, now), hw)}
	if r.cfg.OnlyMachine {
		cmd.index = r.machineTrim(s)
	}
	if cmd.logStart <= start && cmd.index <= r.trimIndex() {
		return nil
	}
	cmd.logStart = max(cmd.logStart, start)
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	_, err := r.propose(ctx, submission{data: cmd.encode(), upkeep: true})
	return err
}

// retainedFrom is where the retained log begins by the settings as they are now: s may be from before an operator had
// records kept for longer. It is 0 if nothing is to go, or the settings cannot be told.
func (r *Replica) retainedFrom(ctx context.Context, s *Settings, start record.Offset, now time.Time) record.Offset {
	if r.Mirrored() { // only the source knows its current settings and what its queues still need
		return 0
	}
	from := r.retainedInTiers(ctx, s, now)
	if from <= start {
		return from
	}
	current := *s
	if r.cfg.CurrentSettings != nil {
		var ok bool
		if current, ok = r.cfg.CurrentSettings(ctx); !ok {
			return 0
		}
		current = current.withDefaults()
		from = r.retainedInTiers(ctx, &current, r.believedNow()) // the clock may have been outvoted meanwhile
	}
	return min(from, r.firstNeeded(&current), r.heldInTiers(ctx))
}

// retainedFrom returns the offset at which the retained log begins, or 0: the end of the last of the oldest sealed
// segments that are too old or too much, as Kafka decides it.
func retainedFrom(segments []raftlog.SegmentInfo, s *Settings, now time.Time) record.Offset {
	var total int64
	for _, seg := range segments {
		total += seg.Bytes
	}
	var from record.Offset
	for i, seg := range segments {
		seg.MaxTimestamp = newestTime(segments, i, now)
		tooMuch := s.RetentionBytes >= 0 && total-seg.Bytes >= s.RetentionBytes
		if !seg.Sealed || (!tooMuch && !expired(seg, s, now)) {
			break
		}
		total -= seg.Bytes
		from = seg.NextOffset
	}
	return from
}

// newestTime is the time of the newest record in segment i, Unix ms. A time of the future would keep the segment, and
// all after it, as they are until then. What counts instead is when its successor was begun. The same goes for
// records without a time, which may have come at any moment before that. A successor is passed over if the clock was
// wrong when it was begun.
func newestTime(segments []raftlog.SegmentInfo, i int, now time.Time) int64 {
	seg := segments[i]
	if t := seg.MaxTimestamp; t >= 0 && t <= now.UnixMilli() || i+1 == len(segments) {
		return t
	}
	for _, later := range segments[i+1:] {
		wentBack := !seg.CreatedAt.After(now) && seg.CreatedAt.Sub(later.CreatedAt) > time.Hour
		if !wentBack && !later.CreatedAt.After(now) {
			return later.CreatedAt.UnixMilli()
		}
	}
	return now.UnixMilli()
}

// expired tells whether all records of a segment are older than retention.ms. A segment without any goes with those
// before it once it is as old itself.
func expired(seg raftlog.SegmentInfo, s *Settings, now time.Time) bool {
	if s.RetentionAge < 0 {
		return false
	}
	limit := now.Add(-s.RetentionAge)
	if seg.NextOffset == seg.BaseOffset || seg.MaxTimestamp < 0 {
		return seg.CreatedAt.Before(limit)
	}
	return seg.MaxTimestamp < limit.UnixMilli()
}

// rollOld seals the active segment if it has records and is older than segment.ms, or all its records have expired: an
// idle partition has no append that would do it. A machine group's is sealed when it is large enough to be trimmed.
func (r *Replica) rollOld(s *Settings) {
	segments := r.log.Segments()
	if len(segments) == 0 {
		return
	}
	active, now := segments[len(segments)-1], r.cfg.Now()
	if active.Sealed {
		return
	}
	if active.MaxTimestamp > now.UnixMilli() { // it may never expire; once it is sealed, newestTime gives it an age
		active.MaxTimestamp = record.NoTimestamp
	}
	hasRecords := active.NextOffset > active.BaseOffset
	aged := s.SegmentAge > 0 && now.Sub(active.CreatedAt) > s.SegmentAge ||
		s.Tiering.Enabled && expired(active, s.local(), now)
	large := r.cfg.OnlyMachine && s.MachineTrimBytes >= 0 && active.Bytes > s.MachineTrimBytes
	if (hasRecords && (aged || expired(active, s, now))) || large {
		r.roll()
	}
}

func (r *Replica) roll() {
	defer r.fsm.spacing.require(r.log)()
	if err := r.log.Roll(); err != nil {
		r.logger.Warn("could not seal a segment; will retry", "partition", r.cfg.Name, "error", err)
	}
}

// machineTrim returns the index up to which a machine group's log may go, or 0: everything that a durable checkpoint
// covers, once that is more than the bound.
func (r *Replica) machineTrim(s *Settings) raftlog.Index {
	if s.MachineTrimBytes < 0 {
		return 0
	}
	durable := r.keeper.durableIndex()
	var bytes int64
	var upTo raftlog.Index
	for _, seg := range r.log.Segments() {
		if !seg.Sealed || seg.LastIndex > durable {
			break
		}
		bytes += seg.Bytes
		upTo = seg.LastIndex
	}
	if bytes < s.MachineTrimBytes {
		return 0
	}
	return upTo
}

func (r *Replica) trimIndex() raftlog.Index {
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	return r.state.trimIndex
}

// removable is what the keeper may remove on this replica.
func (r *Replica) removable() (record.Offset, raftlog.Index) {
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	upTo := r.state.applied
	if r.cfg.OnlyMachine {
		upTo = min(upTo, r.state.trimIndex)
	}
	return r.state.logStart, upTo
}

// sealHistory seals the active segment if the log start or the local start has passed all its records, so that it can
// go on every replica, and has the state machine checkpointed at its end.
func (r *Replica) sealHistory() {
	c, start := r.catalog()
	start = max(start, c.LocalStart)
	segments := r.log.Segments()
	if n := len(segments); n > 0 {
		active := segments[n-1]
		if !active.Sealed && active.NextOffset > active.BaseOffset && active.NextOffset <= start {
			r.roll()
		}
	}
	if err := r.fsm.saveIdleBoundaries(r.passed()); err != nil {
		r.logger.Warn("could not checkpoint the end of a segment", "partition", r.cfg.Name, "error", err)
	}
}

// passed is the last entry after which the state is the present one. Behind the last applied entry there may be some
// that raft wrote for itself, when a leader was elected: the state machine never gets them.
func (r *Replica) passed() raftlog.Index {
	r.state.mu.RLock()
	at := r.state.applied
	r.state.mu.RUnlock()
	if !r.started.Load() {
		return at
	}
	var e raft.Log
	for committed := raftlog.Index(r.raft.CommitIndex()); at < committed; at++ {
		unread, err := r.log.GetHeader(uint64(at+1), &e)
		ofRaft := e.Type == raft.LogNoop || e.Type == raft.LogBarrier
		if err != nil || unread > 0 || !ofRaft {
			break
		}
	}
	return at
}

// DeleteRecords moves the log start up to before (-1: the high watermark) and returns the new one. What is before it
// can no longer be read, on any replica; its segments are removed in the background. The error wraps ErrReadOnly if
// the partition's role refuses producers.
func (r *Replica) DeleteRecords(ctx context.Context, before record.Offset) (record.Offset, error) {
	term, err := r.Serving()
	if err == nil {
		err = checkWritable(r.cfg.Name, r.role(), r.settings.Load().Role)
	}
	if err != nil {
		return -1, err
	}
	start, hw := r.Bounds()
	if err := r.ConfirmLeader(ctx, term); err != nil { // the log may go on under a successor
		return -1, err
	}
	if before == -1 {
		before = hw
	}
	switch {
	case before < 0 || before > hw:
		return -1, r.rangeError(before)
	case before <= start:
		return start, nil
	}
	if _, err := r.propose(ctx, submission{data: trimCommand{logStart: before}.encode(), upkeep: true}); err != nil {
		return -1, fmt.Errorf("delete records before %d: %w", before, err)
	}
	start, _ = r.Bounds()
	return start, nil
}
