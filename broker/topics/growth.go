package topics

import (
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Grow adds partitions to a topic as the caller has seen it. It reports false if the topic has changed since.
func (ts *Topics) Grow(ctx context.Context, t *metadata.Topic, total int32) (bool, error) {
	cmd, err := ts.planGrowth(t, api.CreatePartitionsRequest{Name: t.Name, Total: total})
	if err != nil {
		return false, err
	}
	res, err := ts.route.Metadata.Propose(ctx, cmd)
	return err == nil && res.Skipped == 0, err
}

// checkAutoGrowth refuses a change that leaves automatic partition growth on where it cannot work.
func (ts *Topics) checkAutoGrowth(ctx context.Context, t *metadata.Topic, cmd *metadata.AlterTopic) error {
	next := *t
	next.Settings = map[string]string{}
	maps.Copy(next.Settings, t.Settings)
	maps.DeleteFunc(next.Settings, func(key, _ string) bool { return slices.Contains(cmd.Unset, key) })
	maps.Copy(next.Settings, cmd.Set)
	err := ts.route.Metadata.Latest().CheckGrowth(&next)
	if err == nil && next.Grows() && !t.Grows() && ts.cfg.CheckAutoGrowth != nil {
		err = ts.cfg.CheckAutoGrowth(ctx, &next)
	}
	return err
}
