package e2e

import (
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// testMirror starts the mirror after the growth, so that only the source knows which partitions were added.
func testMirror(s growthSuite) {
	const topic = "mirrored"
	source := s
	source.b = brokertest.Start(s.T, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.KafkaAddr, cfg.Seams.LoadInterval = "127.0.0.1:0", 100*time.Millisecond
	}}).Broker(1)
	s.await("the feature level", func() bool { return source.b.Metadata(nil).Level >= feature.Elasticity })
	s.must(source.create(topic, 2, eager()))
	c, err := client.New([]string{source.b.GRPCAddr()})
	s.must(err)
	defer c.Close()
	s.must(c.Admin().CommitOffsets(s.ctx, topic, map[client.TopicPartition]client.Commit{{Topic: topic}: {}}))
	source.growTo(topic, 4)

	target := s.connect(s.operator).Admin()
	s.ok(target.CreateMirror(s.ctx,
		client.MirrorSpec{Name: "dr", Topics: topic, Source: client.MirrorSource{Brokers: []string{source.b.Addr("kafka")}}}))
	s.await("the group's offset in an added partition", func() bool {
		got, err := s.b.FetchOffsets(s.ctx, topic, []api.TopicPartition{at(topic, 3)})
		return err == nil && got[0].Offset == 0
	})
	more := growthSettings{"partitions.auto.max": "5"}
	s.has(s.alter(topic, more), "belongs to mirror")
	s.ok(target.PromoteMirror(s.ctx, "dr", client.PromoteOptions{Force: true}))
	s.must(s.alter(topic, more))
	s.growTo(topic, 5)
}
