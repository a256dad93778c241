package topics

import (
	"context"
	"maps"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// checkCompaction calls Config.CheckCompaction if a command turns on compaction, also through the brokers' default.
func (ts *Topics) checkCompaction(ctx context.Context, t *metadata.Topic, cmd *metadata.AlterTopic) error {
	s := ts.route.Metadata.Latest()
	if ts.cfg.CheckCompaction == nil || s.TopicConfig(t, ts.route.ID).IsCompacted() {
		return nil
	}
	next := &metadata.Topic{Settings: map[string]string{}}
	maps.Copy(next.Settings, t.Settings)
	for _, key := range cmd.Unset {
		delete(next.Settings, key)
	}
	maps.Copy(next.Settings, cmd.Set)
	if !s.TopicConfig(next, ts.route.ID).IsCompacted() {
		return nil
	}
	return ts.cfg.CheckCompaction(ctx, t.Name)
}
