package migrate_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// writeGrowth leaves a group that inherits the second partition of a topic.
func writeGrowth(s *session, name string) {
	s.createTopic(name, settings{"partitions.auto.max": "4"})
	ok(s, s.admin.CommitOffsets(s.ctx, name, map[client.TopicPartition]client.Commit{{Topic: name}: {}}))
	try(s.admin.CreatePartitions(s.ctx, name, 2)).must(s)
}

func checkGrowth(s *session, name string) {
	equal(s, "maximum", s.config(kmsg.ConfigResourceTypeTopic, name, "partitions.auto.max"), "4")
	offsets := try(s.admin.FetchOffsets(s.ctx, name)).must(s)
	added, found := offsets[client.TopicPartition{Topic: name, Partition: 1}]
	equal(s, "the group starts at the beginning of the added partition", found && added.Offset == 0, true)
}

func TestGrowthSurvivesRestarts(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	s := connectTo(t, c)
	s.eventually("the feature level", func() bool { return c.Broker(1).Metadata(nil).Level >= feature.Elasticity })
	writeGrowth(s, "growth")
	for _, stop := range []func(api.BrokerID){c.Crash, c.Stop} {
		stop(1)
		c.Restart(1)
		checkGrowth(connectTo(t, c), "growth")
	}
}
