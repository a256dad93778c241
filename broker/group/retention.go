package group

import (
	"context"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/calloption"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A commit may ask for a retention of its own. None of the group's offsets expires before that has passed. It never
// shortens the brokers' retention: some clients send 0 or one day without their application having asked for it.

// ownRetention returns the retention that a commit must store, in ms, or 0.
func (c *Coordinator) ownRetention(ctx context.Context) int64 {
	ms := calloption.Retention(ctx)
	if ms <= c.settings.OffsetsRetention.Milliseconds() || c.cfg.Level() < feature.OffsetRetention {
		return 0
	}
	return ms
}

func (s *step) retain(ms int64) {
	if ms > 0 {
		s.g.keptUntil = max(s.g.keptUntil, s.at+min(ms, math.MaxInt64/2))
	}
}

// putRetentions ends a checkpoint with the groups that have a retention of their own, if there are any.
func putRetentions(checkpoint []byte, groups map[string]*group) []byte {
	var ids []string
	for id, g := range groups {
		if g.keptUntil != 0 {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return checkpoint
	}
	slices.Sort(ids)
	checkpoint[0] = retentionCheckpoint
	return wire.PutList(checkpoint, ids, func(b []byte, id string) []byte {
		return wire.PutInt(wire.PutString(b, id), groups[id].keptUntil)
	})
}

func (r *reader) retentions(groups map[string]*group) {
	for range r.Count(2) {
		g := groups[r.Str()]
		if g == nil {
			r.Fail("the retention of an unknown group")
			return
		}
		g.keptUntil = r.Int()
	}
}
