package translate_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/client"
)

func TestEachTenantHasItsOwnOffsetsTopic(t *testing.T) {
	users := start(t, func(cfg *broker.Config) { cfg.OffsetsPartitions = 1 })
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	defer cancel()
	for _, u := range users {
		u.ctx = ctx
		u.ok(u.admin.CreateTopic(ctx, client.TopicSpec{Name: "t", Partitions: 1}))
		u.commitMark()
	}
	for _, u := range users {
		u.readOffsetsTopic()
		u.describeOffsetsTopic()
		u.changeOffsetsTopic()
	}
}

func (u *user) commitMark() {
	u.must(u.admin.CommitOffsets(u.ctx, "g",
		map[client.TopicPartition]client.Commit{{Topic: "t"}: {Offset: 5, Metadata: u.mark}}))
}

// readOffsetsTopic reads the current offset in a fetch with another topic, and then a later commit.
func (u *user) readOffsetsTopic() {
	k := u.kafka(kgo.ConsumeTopics("t", offsetstopic.Name))
	want := (&kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: "t"}).AppendTo(nil)
	for commits := 0; commits < 2; {
		fetches := k.PollFetches(u.ctx)
		u.must(fetches.Err())
		for _, r := range fetches.Records() {
			text := u.ok(string(r.Key)+string(r.Value), nil)
			if slices.Equal(r.Key, want) {
				u.has(text, u.mark)
				commits++
				u.commitMark()
			}
		}
	}
}

func (u *user) describeOffsetsTopic() {
	k := u.kafka()
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(u.ctx, k)
	u.must(err)
	if !slices.ContainsFunc(all.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return *t.Topic == offsetstopic.Name && t.IsInternal && len(t.Partitions) == 1
	}) {
		u.Errorf("%s: Metadata does not list the internal topic", u.mark)
	}
	var paged []string
	page := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 1}
	for len(paged) == 0 || page.Cursor != nil {
		resp, err := page.RequestWith(u.ctx, k)
		u.must(err)
		paged = append(paged, *resp.Topics[0].Topic)
		page.Cursor = (*kmsg.DescribeTopicPartitionsRequestCursor)(resp.NextCursor)
	}
	u.has(u.ok(paged, nil), "[__consumer_offsets t]")
	configs, err := (&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: offsetstopic.Name,
		ConfigNames: []string{"cleanup.policy"}}}}).RequestWith(u.ctx, k)
	u.must(err)
	u.must(kerr.ErrorForCode(configs.Resources[0].ErrorCode))
	u.has(*configs.Resources[0].Configs[0].Value, "compact")
}

func (u *user) changeOffsetsTopic() {
	k := u.kafka()
	deleted, err := (&kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000,
		Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new(offsetstopic.Name)}}}).RequestWith(u.ctx, k)
	u.must(err)
	for what, err := range map[string]error{
		"deletion": kerr.ErrorForCode(deleted.Topics[0].ErrorCode),
		"produce":  k.ProduceSync(u.ctx, &kgo.Record{Topic: offsetstopic.Name, Key: []byte("k")}).FirstErr(),
	} {
		if !errors.Is(err, kerr.InvalidTopicException) {
			u.Errorf("%s: %s: %v", u.mark, what, err)
		}
	}
}
