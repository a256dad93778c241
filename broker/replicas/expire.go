package replicas

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/raftlog"
)

// expiries removes the settled records behind old messages from the replicas (partition.Expiry). It takes turns with
// compaction on that goroutine, and shares its memory, rate and metrics.
type expiries struct {
	m       *Manager
	next    time.Time                                // of the next round
	pending map[*partition.Replica]*partition.Expiry // those that were held by an old message in the last round
}

// round makes a pass over each replica that an old message holds, unless the last round was a moment ago.
func (x *expiries) round() {
	m := x.m
	if time.Now().Before(x.next) || m.cfg.Metadata.Level() < feature.SettledGaps {
		return
	}
	x.next = time.Now().Add(m.cfg.Compaction.Every)
	earlier := x.pending
	x.pending = map[*partition.Replica]*partition.Expiry{}
	silent := map[raft.ServerAddress]error{}
	for _, h := range m.All() {
		r := h.Open()
		if r == nil || m.ctx.Err() != nil {
			continue
		}
		err := h.unlessSuspended(panics.Compaction, func() {
			if !r.MayExpire() {
				return
			}
			e := earlier[r]
			if e == nil {
				e = &partition.Expiry{Replica: r, MemoryBytes: m.cfg.Compaction.MemoryBytes}
			}
			x.pending[r] = e
			m.expire(h, e, silent)
		})
		if err != nil {
			r.Fail(err)
		}
	}
}

func (m *Manager) expire(h *Replica, e *partition.Expiry, silent map[raft.ServerAddress]error) {
	if h.beingCopied() || e.Replica.Pinned() {
		return
	}
	e.Ask = func(_ context.Context, server raft.Server) (partition.MemberProgress, error) {
		s, err := m.statusOf(h, server, silent)
		return partition.MemberProgress{Applied: raftlog.Index(s.AppliedIndex), Last: raftlog.Index(s.LastIndex)}, err
	}
	began := time.Now()
	waiting := func() int64 { return m.compactBacklog() + e.Replica.ExpiryBacklog() }
	done, err := e.Run(m.ctx, m.compactPace(h, waiting))
	if err != nil || done != (partition.Compacted{}) {
		m.notePass(h, began, done, err)
	}
}
