package growth

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Check refuses growth for the reasons that the metadata does not show: those of the modules and of the topic's
// readers. It works on any broker.
func (e *Engine) Check(ctx context.Context, t *metadata.Topic) error {
	if err := e.cfg.Modules.CheckGrowth(ctx, t, true); err != nil {
		return err
	}
	names, err := e.cfg.Queues.ListSubscribers(ctx, t.Name)
	if err != nil {
		return err
	}
	s := e.route.Metadata.Latest()
	for _, name := range names {
		if err := t.CheckGrowthWith(name, s.Group(name)); err != nil {
			return err
		}
	}
	readers, err := e.cfg.Modules.Readers(ctx, t)
	if err != nil {
		return err
	}
	for _, r := range readers {
		if r.OrderedAs != "" {
			return metadata.GrowthConflict(t.Name, fmt.Sprintf("the %s %q", r.OrderedAs, tenancy.Local(r.Name)))
		}
	}
	return nil
}

// finish gives the pending partitions their subscriptions. They stay pending after a crash, and a repetition moves no
// subscription.
func (e *Engine) finish(ctx context.Context, t *metadata.Topic) error {
	if err := e.cfg.Queues.InheritSubscriptions(ctx, t); err != nil {
		return err
	}
	if err := e.cfg.Modules.FinishGrowth(ctx, t); err != nil {
		return err
	}
	_, err := e.route.Metadata.Propose(ctx, &metadata.FinishGrowth{TopicID: t.ID, Partitions: int32(len(t.Partitions))})
	return err
}
