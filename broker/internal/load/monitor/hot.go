package monitor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/internal/load/hotspots"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// hotTopicsMax bounds the topics with hot partitions in the diagnostics. The hottest are shown.
const hotTopicsMax = 20

// DescribeLoad implements hotspots.Operations.
func (m *Monitor) DescribeLoad(ctx context.Context, topic string) ([]hotspots.Partition, error) {
	t, err := m.route.FindTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	return describe(t, load.Merge(m.Collect(ctx, t), time.Now())), nil
}

// ListHotTopics implements hotspots.Operations.
func (m *Monitor) ListHotTopics(ctx context.Context, _ struct{}) (names []string, _ error) {
	c, heat := load.Merge(m.Collect(ctx, nil), time.Now()), map[string]int64{}
	for name, t := range m.route.Metadata.Latest().AllTopics() {
		if hot := hotspots.Hottest(describe(t, c)); len(hot) > 0 && !t.Internal {
			names, heat[name] = append(names, name), hot[0].BytesIn
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(heat[b], heat[a]) })
	return names[:min(len(names), hotTopicsMax)], nil
}

func describe(t *metadata.Topic, c *load.Cluster) []hotspots.Partition {
	out := make([]hotspots.Partition, len(t.Partitions))
	for i, p := range t.Partitions {
		out[i] = hotspots.Partition{Partition: p.Partition, BytesIn: -1, BytesOut: -1}
		if l := c.Partitions[uint64(p.Group)]; l.Leads {
			out[i].BytesIn, out[i].BytesOut = l.BytesIn, l.BytesOut
		}
	}
	hotspots.Mark(out, t.Growth().BytesPerSecond)
	return out
}
