package replicas

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Compaction says how replicas of compacted topics are compacted, one at a time.
type Compaction struct {
	Every       time.Duration // the pause when there was nothing to compact
	MemoryBytes int64         // for the keys of a pass
	Rate        func() int64  // how many bytes may be read and written per second; negative: no limit
}

// compactLoop compacts until the broker stops.
func (m *Manager) compactLoop() {
	expiries := expiries{m: m}
	for m.ctx.Err() == nil {
		worked := false
		if m.cfg.Metadata.Level() >= feature.Compaction { // an older broker could not replay what is left
			worked = m.compactAll()
			_ = m.cfg.Panics.Run(panics.Background, "compaction horizon", m.agreeOnClean)
		}
		expiries.round()
		if !worked && m.sleep(m.cfg.Compaction.Every) != nil {
			return
		}
	}
}

// mayCondense implements partition.Config.MayCondense.
func (m *Manager) mayCondense() bool { return m.cfg.Metadata.Level() >= feature.Gaps }

// compactAll makes a pass over each replica for which one is due, the dirtiest first. It returns whether it made any.
func (m *Manager) compactAll() (worked bool) {
	tried := map[*Replica]bool{}
	for m.ctx.Err() == nil {
		var next *partition.Replica
		var dirtiest *Replica
		ratio := -1.0
		for _, h := range m.All() {
			r := h.Open()
			if r == nil || tried[h] || h.beingCopied() || r.Pinned() {
				continue
			}
			if backlog := h.backlog(r); backlog.Due && backlog.Ratio() > ratio {
				next, dirtiest, ratio = r, h, backlog.Ratio()
			}
		}
		if next == nil {
			return worked
		}
		tried[dirtiest] = true
		err := dirtiest.unlessSuspended(panics.Compaction, func() {
			worked = m.compactReplica(dirtiest, next) || worked
		})
		if err != nil {
			next.Fail(err)
		}
	}
	return worked
}

// backlog is the replica's Backlog. No pass is due while compaction is suspended.
func (h *Replica) backlog(r *partition.Replica) (b partition.Backlog) {
	if caught := panics.Catch(func() { b = r.Backlog() }); caught != nil {
		_ = h.unlessSuspended(panics.Compaction, caught.Raise)
	}
	_, suspended := h.suspended.Load(panics.Compaction)
	b.Due = b.Due && !suspended
	return b
}

func (m *Manager) compactReplica(h *Replica, r *partition.Replica) bool {
	began := time.Now()
	done, err := r.Compact(m.ctx, m.cfg.Compaction.MemoryBytes, m.compactPace(h, m.compactBacklog))
	m.notePass(h, began, done, err)
	return err == nil
}

// notePass counts and logs a pass of compaction or expiry.
func (m *Manager) notePass(h *Replica, began time.Time, done partition.Compacted, err error) {
	m.cfg.Metrics.CompactedRecords.Add(float64(done.Records))
	m.cfg.Metrics.CompactedBytes.Add(float64(max(done.Bytes, 0))) // a pass can make the log larger
	switch {
	case err == nil:
		m.log.Debug("compacted", "partition", h.name, "records removed", done.Records, "bytes", done.Bytes,
			"took", time.Since(began))
	case errors.Is(err, partition.ErrNotCompacted), errors.Is(err, errBeingCopied), errors.Is(err, partition.ErrClosed),
		errors.Is(err, partition.ErrFailed), errors.Is(err, raftlog.ErrPinned), m.ctx.Err() != nil:
	case errors.Is(err, partition.ErrNotExpired):
		m.log.Debug("settled records stay for now", "partition", h.name, "error", err)
	case errors.Is(err, partition.ErrTooLarge), errors.Is(err, raftlog.ErrTooLarge): // the next pass would fail, too
		m.cfg.Metrics.CompactionFailures.Inc()
		m.log.Error("compaction is suspended", "partition", h.name, "error", err)
		h.suspended.Store(panics.Compaction, err)
	default:
		m.cfg.Metrics.CompactionFailures.Inc()
		m.log.Warn("compaction was interrupted; will retry", "partition", h.name, "error", err)
	}
}

// compactPace returns what waits, during one pass, for as long as reading or writing so many bytes may take.
// waiting returns the bytes that wait for such passes.
func (m *Manager) compactPace(h *Replica, waiting func() int64) func(context.Context, int) error {
	var backlog int64
	var measured time.Time
	return func(_ context.Context, bytes int) error {
		m.cfg.Metrics.CompactionBytes.Add(float64(bytes))
		if h.beingCopied() {
			return errBeingCopied
		}
		now := time.Now()
		if now.Sub(measured) > time.Second { // a pass may take an hour
			backlog, measured = waiting(), now
		}
		rate := compactRate(m.cfg.Compaction.Rate(), backlog)
		if rate < 0 {
			return m.ctx.Err()
		}
		return m.limitRate(&m.compacting, bytes, rate)
	}
}

// compactBacklog is how many bytes wait for compaction, over all replicas. A pass that is due by time may have little
// that is dirty, and goes over all that is clean.
func (m *Manager) compactBacklog() (bytes int64) {
	for _, h := range m.All() {
		r := h.Open()
		if r == nil {
			continue
		}
		if b := h.backlog(r); b.Due {
			bytes += max(b.DirtyBytes, b.CleanBytes)
		} else {
			bytes += b.DirtyBytes
		}
	}
	return bytes
}

// compactRate is in bytes per second; negative: no limit. It grows with the backlog, up to the limit, as in ScyllaDB's
// compaction controller. Producers notice slow and steady work less than bursts at the limit with pauses in between.
// The disk's scheduler does not replace this, because a burst also takes the processors.
func compactRate(limit, backlog int64) int64 {
	const least, seconds = 32 << 20, 8
	return min(limit, max(least, backlog/seconds))
}

// limitRate enforces an upper bound in bytes per second. Below that bound, the disk's scheduler decides.
func (m *Manager) limitRate(p *pacer, bytes int, rate int64) error {
	return m.sleep(p.wait(time.Now(), time.Duration(float64(bytes)/float64(rate)*float64(time.Second))))
}

// pacer spreads work over time. On a busy machine each wait lasts too long, and work of many short steps would fall far
// behind its rate: a table that is written to all the time would grow for ever. So the next waits are shorter then.
type pacer struct{ free time.Time } // when the work so far may be done

// pacerSlack is the most that the next waits make up for. More would be a burst that producers notice.
const pacerSlack = 50 * time.Millisecond

// wait returns how long to wait after a piece of work that may take so long.
func (p *pacer) wait(now time.Time, piece time.Duration) time.Duration {
	if earliest := now.Add(-pacerSlack); p.free.Before(earliest) {
		p.free = earliest
	}
	p.free = p.free.Add(piece)
	return p.free.Sub(now)
}

// agreeOnClean makes the replicas of each partition led here agree on how far all of them are compacted
// (partition.AgreeClean). It needs the answer of every replica, so the horizon stands still while one is away.
func (m *Manager) agreeOnClean() {
	silent := map[raft.ServerAddress]error{} // asked once only: no replica is compacted while a call waits
	for _, h := range m.All() {
		r := h.Open()
		if r == nil {
			continue
		}
		upTo, ask := r.CleanUpTo() // before the servers are listed: one that comes later gets what is clean here
		if !ask {
			continue
		}
		upTo, err := m.leastClean(h, r.Status(), upTo, silent)
		if err == nil && upTo > 0 {
			err = r.AgreeClean(m.ctx, upTo)
		}
		if err != nil && m.ctx.Err() == nil {
			h.log.Debug("agreeing on how far all replicas are compacted", "error", err)
		}
	}
}

// leastClean asks all other replicas of a partition how far they are compacted. It notes in silent which brokers do not
// answer, and does not ask those.
func (m *Manager) leastClean(
	h *Replica, s partition.Status, upTo record.Offset, silent map[raft.ServerAddress]error,
) (record.Offset, error) {
	for _, server := range s.Servers {
		if server.ID == s.LocalID {
			continue
		}
		other, err := m.statusOf(h, server, silent)
		if err != nil {
			return 0, err
		}
		upTo = min(upTo, other.Clean)
	}
	return upTo, nil
}

// statusOf asks another replica of a partition, unless its broker is in silent. It fails if the replica is not open.
func (m *Manager) statusOf(h *Replica, server raft.Server, silent map[raft.ServerAddress]error) (Status, error) {
	if err := silent[server.Address]; err != nil {
		return Status{}, err
	}
	ctx, cancel := context.WithTimeout(m.ctx, m.cfg.Timing.CallTimeout)
	defer cancel()
	list, err := StatusMethod.Call(ctx, m.cfg.Transport, server.Address, []Name{{h.Group, string(server.ID)}})
	if err != nil {
		silent[server.Address] = err
		return Status{}, err
	}
	if len(list) != 1 || !list[0].Open {
		return Status{}, api.Errorf(api.CodeLeaderNotAvailable, "replica %s is not open", server.ID)
	}
	return list[0], nil
}
