package sessions

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// Leases count ticks and not time, so a pause of the coordinator ends none.
const (
	tick           = 200 * time.Millisecond
	retainedTicks  = 150
	abandonedTicks = 5
)

// expire ends leases, overdue handovers, sessions and retained messages, and makes wills due.
func (c *coordinator) expire(ctx context.Context) {
	var silent map[uint64]int
	var silences map[uint64]presence.Silence
	var handovers evictor
	for n := 1; wake.Pause(ctx, tick); n++ {
		var changes []state.Change
		nowMs, before := c.Believed().UnixMilli(), silent
		silent = map[uint64]int{}
		expired := func(r *state.Retained) bool { return state.Expired(r.Message, nowMs) }
		expiryMs := c.setting(mqtt.SessionExpirySetting, -1)
		c.read(func(s *state.State) {
			for id := range s.Leases {
				if _, heard := c.heard.LoadAndDelete(id); !heard {
					silent[id] = before[id] + 1
				}
			}
			changes = append(changes, handovers.tick(s, silent)...)
			if expiryMs > 0 && n%abandonedTicks == 0 {
				changes = append(changes, s.Abandoned(nowMs-expiryMs)...)
			}
			if s.AnyDue(nowMs) {
				changes = append(changes, &state.Expire{UntilMs: nowMs})
			}
			for tenant, messages := range s.Retained {
				if n%retainedTicks == 0 && slices.ContainsFunc(messages, expired) {
					changes = append(changes, &state.ExpireRetained{Tenant: tenant, UntilMs: nowMs})
				}
			}
		})
		silences = c.extendSilences(ctx, silences, silent)
		_ = c.propose(ctx, append(endedLeases(silences), changes...)...) // the next tick retries
	}
}

// extendSilences adds a tick to the silence of each lease that is silent, and forgets the others.
func (c *coordinator) extendSilences(
	ctx context.Context, before map[uint64]presence.Silence, silent map[uint64]int,
) map[uint64]presence.Silence {
	after, found := map[uint64]presence.Silence{}, c.continueSurvey(ctx, silent)
	for id, ticks := range silent {
		holder, silence := presence.Heard, before[id]
		if ticks >= silentTicks {
			holder = found.stateOf(id)
		}
		silence.Add(tick, holder)
		after[id] = silence
	}
	return after
}

func endedLeases(silences map[uint64]presence.Silence) (changes []state.Change) {
	for _, id := range slices.Sorted(maps.Keys(silences)) {
		if s := silences[id]; s.Total() >= goneTimeout && s.Releases(cutOffTimeout) {
			changes = append(changes, &state.EndLease{Lease: id})
		}
	}
	return changes
}

// expireBefore keeps a batch from resuming a session whose deadline has passed since the last tick.
func (c *coordinator) expireBefore(ctx context.Context, b *state.Batch) error {
	due, nowMs := false, c.Believed().UnixMilli()
	c.read(func(s *state.State) {
		due = slices.ContainsFunc(b.Commands, func(cmd state.Command) bool {
			switch change := cmd.Change.(type) {
			case *state.Connect:
				return s.Due(change.Key, nowMs)
			case *state.Claim:
				return s.Due(change.Key, nowMs)
			}
			return false
		})
	})
	if !due {
		return nil
	}
	return c.propose(ctx, &state.Expire{UntilMs: nowMs})
}

// followMetadata gives new partitions a base, and removes the state of deleted partitions and tenants. Each round
// retries what has failed.
func (c *coordinator) followMetadata(ctx context.Context) {
	for ctx.Err() == nil {
		changed, set := c.Route.Metadata.Changed(), c.Rules()
		for id := range set.Sources {
			_, _ = c.onBase(ctx, id)
		}
		c.newFrom.Store(uint64(set.Metadata.NextGroup))
		if suspects := c.obsolete(set); len(suspects) > 0 {
			if current, err := c.currentRules(ctx); err == nil && current.Metadata == set.Metadata {
				_ = c.propose(ctx, suspects...)
			}
		}
		select {
		case <-changed:
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

func (c *coordinator) obsolete(set *rules.Set) (changes []state.Change) {
	c.read(func(s *state.State) {
		for id := range s.Bases {
			if set.Source(id) == nil {
				changes = append(changes, &state.Forget{Partition: id})
			}
		}
		for id := range s.Outboxes {
			if set.Source(id) == nil {
				changes = append(changes, &state.Forget{Partition: id})
			}
		}
		for _, tenant := range s.Tenants() {
			if tenant != tenancy.Default && set.Metadata.Tenant(tenant) == nil {
				changes = append(changes, &state.DropTenant{Tenant: tenant})
			}
		}
	})
	return changes
}
