package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
)

const (
	// passesMax bounds the comparisons in one round. One pass is not enough: an exchange or a virtual host is removed
	// after what depends on it, and the removal of a binding can take an auto-delete exchange with it.
	passesMax = 10
	// writesAtOnce leaves half of this broker's registry slots to clients.
	writesAtOnce = 16
)

// Follow implements module.Copier. It repeats the comparison until nothing is left to write.
func (c *Copier) Follow(ctx context.Context, r module.Round) error {
	source, err := c.fetch(ctx, r)
	if err != nil {
		return err
	}
	for range passesMax {
		local, err := c.view(ctx)
		if err != nil {
			return err
		}
		w := &writer{plan: c.plan(r, local, source)}
		if err := w.run(ctx); err != nil {
			return err
		}
		if !w.changed {
			w.report()
			return nil
		}
	}
	return errors.New("clients of this cluster keep changing the copied definitions")
}

// writer carries out a plan.
type writer struct {
	*plan
	changed bool // the registry differs from the plan's view
}

// run records the shared definitions first, so that a crash leaves no copy that looks like the target's own. It stores
// before it removes, so that after a failover a message whose binding was being replaced still has a route.
func (w *writer) run(ctx context.Context) error {
	refusals, err := w.writeAll(ctx, w.local.recordChanges(w.round.Link(), w.shared))
	if err != nil {
		return err
	}
	if refusal := cmp.Or(refusals...); refusal != nil {
		w.losses = append(w.losses, fmt.Sprintf("changes of AMQP definitions: %v", refusal))
		w.stores = nil
	}
	for _, kind := range copiedKinds {
		if err := w.store(ctx, kind); err != nil {
			return err
		}
	}
	removals, err := confirmed(ctx, w.round, w.removals)
	if err != nil {
		return err
	}
	refusals, err = w.writeAll(ctx, removals)
	w.changed = w.changed || cmp.Or(refusals...) != nil // a client has just bound a queue to the exchange
	return err
}

func (w *writer) store(ctx context.Context, kind registry.Kind) error {
	writes := slices.DeleteFunc(slices.Clone(w.stores), func(s write) bool { return s.Kind != kind })
	refusals, err := w.writeAll(ctx, writes)
	for i, refusal := range refusals {
		if refusal != nil {
			w.source.refused[digestOf(writes[i].Entry)] = true
			w.lose(writes[i].Key, refusal)
		}
	}
	return err
}

// writeAll returns a refusal or nil for each write, unless it fails.
func (w *writer) writeAll(ctx context.Context, writes []write) (refusals []error, _ error) {
	refusals = make([]error, len(writes))
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(writesAtOnce)
	for i := range writes {
		g.Go(func() error {
			switch err := w.writeOne(ctx, writes[i]); {
			case mq.RefusalOf(err) != 0:
				refusals[i] = err
			case !topology.IsConflict(err): // the next pass sees the concurrent change
				return err
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	w.changed = w.changed || slices.Contains(refusals, nil)
	return refusals, nil
}

func (w *writer) writeOne(ctx context.Context, change write) error {
	if err := cmp.Or(ctx.Err(), w.round.Check()); err != nil {
		return err
	}
	if change.remove {
		return w.registry.Discard(ctx, change.Entry)
	}
	return w.registry.Import(ctx, change.Entry, change.topic)
}

func (p *plan) report() {
	const hidden = "the mirror's user may not describe them"
	if n := p.source.hiddenNeeded; n > 0 {
		p.round.Lose("exchanges, bindings or subscriptions of mirrored queues (%d): %s", n, hidden)
	}
	for _, loss := range p.losses {
		p.round.Lose("%s", loss)
	}
	if n := p.source.hiddenOthers; n > 0 {
		p.round.Warn("exchanges or bindings that lead to no mirrored queue (%d) are not copied: %s", n, hidden)
	}
	if n := p.source.unmirrored; n > 0 && len(p.queueTopics) > 0 {
		p.round.Warn("AMQP or JMS queues (%d) and their bindings are not copied: their topics are not mirrored", n)
	}
	for _, warning := range p.warnings {
		p.round.Warn("%s", warning)
	}
}
