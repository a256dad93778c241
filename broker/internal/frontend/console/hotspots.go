package console

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/load/hotspots"
)

// hotPartitions returns the ten hottest partitions of a topic. After an error the page does without them.
func (q *request) hotPartitions(topic string) []hotspots.Partition {
	b, ok := q.broker.(api.Broker)
	if !ok {
		return nil
	}
	partitions, _ := hotspots.Describe(q.Context(), b, topic)
	hot := hotspots.Hottest(partitions)
	return hot[:min(len(hot), 10)]
}

// Percent formats a key's share.
func (*topicView) Percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*share) }
