package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

const kafkaUnknownTopicID = 100

// kafkaGroup is what Kafka's tools do with the offsets of a group without members.
type kafkaGroup struct {
	c    *brokertest.Cluster
	name string
	at   api.BrokerID
}

func (g kafkaGroup) commit(version int16, topic string, id [16]byte, offset int64) int16 {
	g.c.T.Helper()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Generation = version, g.name, -1
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset = offset
	rt := kmsg.NewOffsetCommitRequestTopic()
	rt.Topic, rt.TopicID, rt.Partitions = topic, id, append(rt.Partitions, p)
	req.Topics = append(req.Topics, rt)
	return brokertest.AskKafka[*kmsg.OffsetCommitResponse](g.c, g.at, req).Topics[0].Partitions[0].ErrorCode
}

// all asks for all offsets of the group.
func (g kafkaGroup) all(version int16) []kmsg.OffsetFetchResponseGroupTopic {
	g.c.T.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = version
	rg := kmsg.NewOffsetFetchRequestGroup()
	rg.Group = g.name
	req.Groups = append(req.Groups, rg)
	resp := brokertest.AskKafka[*kmsg.OffsetFetchResponse](g.c, g.at, req).Groups[0]
	if resp.ErrorCode != 0 {
		g.c.T.Errorf("fetching the offsets: error %d", resp.ErrorCode)
	}
	return resp.Topics
}

// A group's offsets go with their topic, and so nothing of a topic that does not exist is shown to Kafka's tools, which
// would fail as a whole. One that is made anew under the same name begins without offsets, also for a client that still
// commits for the old one.
func TestKafkaOffsetsOfADeletedTopic(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	old := [16]byte(c.CreateTopic("orders", 1, 1).TopicId)
	c.CreateTopic("stays", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	at, groups := coordinator(c, "g")
	g := kafkaGroup{c, "g", at}
	for _, code := range []int16{g.commit(9, "orders", [16]byte{}, 10), g.commit(9, "stays", [16]byte{}, 3)} {
		if code != 0 {
			t.Fatalf("commit: error %d", code)
		}
	}
	if n := len(g.all(10)); n != 2 {
		t.Fatalf("offsets in %d topics", n)
	}
	admin := pb.NewAdminClient(c.Conn(1))
	if _, err := admin.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: "orders"}); err != nil {
		t.Fatal(err)
	}
	for version := int16(8); version <= 10; version++ {
		if topics := g.all(version); len(topics) != 1 || version < 10 && topics[0].Topic != "stays" ||
			version == 10 && topics[0].TopicID == [16]byte{} {
			t.Errorf("version %d: %+v", version, topics)
		}
	}
	if d, err := admin.DescribeGroup(ctx, &pb.DescribeGroupRequest{Group: "g"}); err != nil ||
		len(d.GetGroup().GetOffsets()) != 1 {
		t.Errorf("described: %+v %v", d, err)
	}
	if codes := deleteOffsets(c, at, "g", 0); codes != [2]int16{0, kafkaUnknownTopic} {
		t.Errorf("deleting an offset in the deleted topic: %v", codes)
	}
	if code := g.commit(9, "orders", [16]byte{}, 10); code != kafkaUnknownTopic {
		t.Errorf("a commit for the deleted topic: error %d", code)
	}
	c.CreateTopic("orders", 1, 1)
	if code := g.commit(10, "", old, 10); code != kafkaUnknownTopicID {
		t.Errorf("a commit for the old topic: error %d", code)
	}
	r, err := groups.FetchOffsets(ctx,
		&pb.FetchOffsetsRequest{Group: "g", Partitions: []*pb.TopicPartition{{Topic: "orders"}}})
	if err != nil || len(r.Offsets) != 1 || r.Offsets[0].Offset != -1 || !r.Offsets[0].Younger {
		t.Errorf("the topic made anew: %v %v", r, err)
	}
}
