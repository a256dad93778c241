package benchcmd

import (
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/flagrules"
)

// checkExisting refuses to measure a topic that differs from the one that the command line describes.
func (o *benchOptions) checkExisting(ctx context.Context, c *client.Client, topic string, set map[string]string) error {
	t, err := c.Admin().DescribeTopic(ctx, topic)
	if err != nil {
		return err
	}
	differs := func(flag string) error {
		return cli.UsageErrorf("--%s has no effect, because topic %s exists with another value: name a new topic",
			flag, topic)
	}
	switch {
	case flagrules.Typed(o.flags, "partitions") && o.partitions > 0 && int(o.partitions) != len(t.Partitions):
		return differs("partitions")
	case flagrules.Typed(o.flags, "replication-factor") && o.replication > 0 && o.replication != t.ReplicationFactor:
		return differs("replication-factor")
	case !flagrules.Typed(o.flags, "set") || len(t.Settings) == 0: // the user may not read the settings
		return nil
	}
	now := map[string]string{}
	for _, s := range t.Settings {
		now[s.Key] = s.Value
	}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		if now[key] != set[key] {
			return differs("set " + key)
		}
	}
	return nil
}
