package sessions

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/mirroring"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const (
	// copyBatchBytes is the size from which copies continue in another Raft entry.
	copyBatchBytes = 1 << 20
	// promotionWait bounds how long a broker's batch waits for current metadata.
	promotionWait = time.Second
)

// withLinks calls f with current rules. It orders the commands that depend on the state of a link, so that a copy or a
// demotion from before a promotion cannot follow the Promote.
func (c *coordinator) withLinks(ctx context.Context, f func(*rules.Set) error) error {
	select {
	case c.linksTurn <- struct{}{}:
		defer func() { <-c.linksTurn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	set, err := c.currentRules(ctx)
	if err != nil {
		return err
	}
	return f(set)
}

func (c *coordinator) onExport(ctx context.Context, req mirroring.Export) ([]byte, error) {
	var source *mirroring.Source
	err := c.withLinks(ctx, func(set *rules.Set) error {
		source = mirroring.NewSource(set, req)
		var demotions []state.Change
		if err := c.read(func(s *state.State) { demotions = source.Demotions(s) }); err != nil {
			return err
		}
		return c.propose(ctx, demotions...)
	})
	if err == nil {
		err = c.confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	var page *mirroring.Page
	var lastID uint64
	found := c.waitFor(ctx, func(s *state.State) bool {
		lastID = cmp.Or(lastID, s.LastID)
		if source.Settled(s, lastID) {
			page = source.Page(s, &c.journal)
		}
		return page != nil
	})
	if !found {
		return nil, api.Errorf(api.CodeRequestTimedOut, "MQTT messages are still being stored")
	}
	return page.Encode(), nil
}

func (c *coordinator) onImport(ctx context.Context, req mirroring.Import) (result mirroring.Result, _ error) {
	limits := mirroring.Limits{HeapBytes: c.storedBytesMax(),
		Subscriptions: int(c.setting(mqtt.MaxSubscriptionsSetting, mqtt.DefaultMaxSubscriptions))}
	err := c.withLinks(ctx, func(set *rules.Set) error {
		if err := set.Metadata.CheckMirror(req.Link, req.Revision); err != nil {
			return err
		}
		target, err := mirroring.NewTarget(set, req, limits)
		if err != nil {
			return err
		}
		result, err = c.importPage(ctx, target)
		return err
	})
	return result, err
}

func (c *coordinator) importPage(ctx context.Context, target *mirroring.Target) (none mirroring.Result, _ error) {
	if err := c.confirm(ctx); err != nil {
		return none, err
	}
	for _, id := range target.Partitions() {
		if _, err := c.onBase(ctx, id); err != nil {
			return none, err
		}
	}
	ownEnds := c.endsOf(ctx, target.OwnSources()).Positions // without an end, a copy begins at the base
	var changes []state.Change
	if err := c.read(func(s *state.State) { changes = target.Plan(s, ownEnds) }); err != nil {
		return none, err
	}
	var all []state.Outcome
	for len(all) < len(changes) {
		outcomes, err := c.replicate(ctx, copyBatch(changes[len(all):]))
		if err != nil {
			return none, err
		}
		all = append(all, outcomes...)
	}
	return target.Result(all), nil
}

// copyBatch takes as many changes as fit, and at least the first.
func copyBatch(changes []state.Change) *state.Batch {
	b := &state.Batch{}
	for bytes := 0; len(b.Commands) < min(len(changes), pollEvents) && bytes < copyBatchBytes; {
		command := state.Command{Change: changes[len(b.Commands)]}
		b.Commands = append(b.Commands, command)
		bytes += len(state.Encode(&state.Batch{Commands: []state.Command{command}}))
	}
	return b
}

// promotions returns a Promote for each link of the state that is writable or deleted.
func (c *coordinator) promotions(cluster *metadata.State) (changes []state.Change) {
	c.read(func(s *state.State) {
		for _, link := range s.Links {
			if m := cluster.Mirrors[link]; m == nil || m.Mode() == metadata.MirrorWritable {
				changes = append(changes, &state.Promote{Link: link})
			}
		}
	})
	return changes
}

// promote takes the metadata that raises the suspicion, which may be out of date.
func (c *coordinator) promote(ctx context.Context, cluster *metadata.State) error {
	if len(c.promotions(cluster)) == 0 {
		return nil
	}
	return c.withLinks(ctx, func(set *rules.Set) error { return c.propose(ctx, c.promotions(set.Metadata)...) })
}

// followLinks ends the marks of promoted links, and those of a canceled switchover.
func (c *coordinator) followLinks(ctx context.Context) {
	for ctx.Err() == nil {
		changed := c.Route.Metadata.Changed()
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		_ = c.promote(attempt, c.Route.Metadata.Latest()) // the next round retries
		cancel()
		select {
		case <-changed:
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

// promoteBefore lets a client connect as soon as a promotion has returned, even if followLinks has not seen it yet.
// After a failure the client is refused, and tries again.
func (c *coordinator) promoteBefore(ctx context.Context, b *state.Batch) {
	mirrored := false
	c.read(func(s *state.State) {
		mirrored = len(s.Links) > 0 && slices.ContainsFunc(b.Commands, func(cmd state.Command) bool {
			claim, ok := cmd.Change.(*state.Claim)
			return ok && s.Session(claim.Key) != nil && s.Session(claim.Key).Mirror != ""
		})
	})
	if !mirrored {
		return
	}
	lookup, cancel := context.WithTimeout(ctx, promotionWait)
	defer cancel()
	if cluster, err := c.Route.UpToDate(lookup); err == nil {
		_ = c.promote(ctx, cluster)
	}
}

// journalUsage reports no use unless this broker is the coordinator.
func (s *Service) journalUsage() pool.Usage {
	usage := pool.Usage{Name: "mqtt_mirror_journal", Limit: mirroring.JournalBytes}
	if c, err := s.coordinator(); err == nil {
		usage.Used = c.journal.Bytes()
	}
	return usage
}
