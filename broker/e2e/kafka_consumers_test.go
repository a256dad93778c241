package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// The newer consumer protocol (KIP-848), and what tools ask for, in real clusters.

// newerMember is a consumer of the newer protocol, by hand.
type newerMember struct {
	c         *brokertest.Cluster
	group, id string
	epoch     int32
	assigned  []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic
}

// beat sends a heartbeat to the group's coordinator, wherever that is. The member tells everything.
func (m *newerMember) beat(topics ...string) error {
	e, err := m.c.Broker(m.c.Running()[0]).FindCoordinator(m.c.T.Context(), m.group)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = 1, m.group, m.id, m.epoch
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = 60_000, topics,
		[]kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, t := range m.assigned {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
	}
	r, err := m.c.TryKafka(e.ID, req)
	if err != nil {
		return err
	}
	resp := r.(*kmsg.ConsumerGroupHeartbeatResponse)
	if resp.ErrorCode != 0 {
		return fmt.Errorf("error %d: %s", resp.ErrorCode, *resp.ErrorMessage)
	}
	if m.epoch = resp.MemberEpoch; resp.Assignment != nil {
		m.assigned = resp.Assignment.Topics
	}
	return nil
}

func (m *newerMember) partitions() (n int) {
	for _, t := range m.assigned {
		n += len(t.Partitions)
	}
	return n
}

// Two members share a topic. Their coordinator is killed, and the next one goes on with the same epochs.
func TestNewerConsumers(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("orders", 4, 3)
	a, b := &newerMember{c: c, group: "g", id: "a"}, &newerMember{c: c, group: "g", id: "b"}
	c.Eventually("both have half", func() error {
		for _, m := range []*newerMember{a, b} {
			if err := m.beat("orders"); err != nil {
				return err
			}
		}
		if a.partitions() != 2 || b.partitions() != 2 || a.epoch != b.epoch {
			return fmt.Errorf("%d and %d partitions at epochs %d and %d", a.partitions(), b.partitions(), a.epoch, b.epoch)
		}
		return nil
	})
	epoch := a.epoch
	coordinator, err := c.Broker(1).FindCoordinator(t.Context(), "g")
	if err != nil {
		t.Fatal(err)
	}
	c.Crash(coordinator.ID)
	c.Eventually("the next coordinator knows them", func() error {
		if err := a.beat("orders"); err != nil {
			return err
		}
		return b.beat("orders")
	})
	if a.epoch != epoch || b.epoch != epoch || a.partitions() != 2 || b.partitions() != 2 {
		t.Errorf("%d and %d partitions at epochs %d and %d, which were %d", a.partitions(), b.partitions(), a.epoch,
			b.epoch, epoch)
	}

	describe := kmsg.NewPtrConsumerGroupDescribeRequest()
	describe.Version, describe.Groups = 1, []string{"g", "nobody"}
	groups := brokertest.AskKafka[*kmsg.ConsumerGroupDescribeResponse](c, c.Running()[0], describe).Groups
	if g := groups[0]; g.State != "Stable" || g.Epoch != epoch || g.AssignorName != "uniform" || len(g.Members) != 2 ||
		g.Members[0].MemberType != 1 ||
		len(g.Members[0].Assignment.TopicPartitions) != 1 || g.Members[0].Assignment.TopicPartitions[0].Topic != "orders" {
		t.Errorf("%+v", g)
	}
	if groups[1].ErrorCode != 69 {
		t.Errorf("%+v", groups[1])
	}
}

// A member gets the partitions of a recreated topic only after it has let go of the old ones. Else the offsets that it
// commits for those, by name, would have the group skip new records.
func TestNewerConsumerOfARecreatedTopic(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("orders", 1, 1)
	m := &newerMember{c: c, group: "g", id: "a"}
	gets := func(want int) {
		t.Helper()
		c.Eventually(fmt.Sprintf("the member has %d partitions", want), func() error {
			if err := m.beat("orders"); err != nil || m.partitions() != want {
				return fmt.Errorf("%d partitions, %v", m.partitions(), err)
			}
			return nil
		})
	}
	gets(1)
	old := m.assigned
	admin := pb.NewAdminClient(c.Conn(1))
	if _, err := admin.DeleteTopic(t.Context(), &pb.DeleteTopicRequest{Topic: "orders"}); err != nil {
		t.Fatal(err)
	}
	c.CreateTopic("orders", 2, 1)
	c.Eventually("the new partitions are the member's target", func() error {
		describe := kmsg.NewPtrConsumerGroupDescribeRequest()
		describe.Groups = []string{"g"}
		g := brokertest.AskKafka[*kmsg.ConsumerGroupDescribeResponse](c, 1, describe).Groups[0]
		if target := g.Members[0].TargetAssignment.TopicPartitions; len(target) == 0 || len(target[0].Partitions) != 2 {
			return fmt.Errorf("%+v", g)
		}
		return nil
	})
	for range 2 {
		m.assigned = old
		if err := m.beat("orders"); err != nil || m.partitions() != 0 {
			t.Fatalf("a member that has the old partition is given %+v, %v", m.assigned, err)
		}
	}
	gets(2)
}

const groupConfig = kmsg.ConfigResourceTypeGroupConfig

// A group has the session of its brokers until it sets its own.
func TestGroupSettings(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	expect := func(want string) {
		t.Helper()
		s, err := describeConfig(c, 1, groupConfig, "g", "consumer.session.timeout.ms")
		if err != nil || shown(s) != want {
			t.Errorf("%s, %v; want %s", shown(s), err, want)
		}
	}
	const standard = "group.consumer.session.timeout.ms=45000 DEFAULT_CONFIG"
	expect("45000 DEFAULT_CONFIG; " + standard)
	for value, want := range map[string]int16{"5": kafkaInvalidConfig, "1000000000000": kafkaInvalidConfig, "7000": 0} {
		if code := alterConfig(c, 1, groupConfig, "g", "consumer.session.timeout.ms", value, false); code != want {
			t.Errorf("%s: error %d, want %d", value, code, want)
		}
	}
	if code := alterConfig(c, 1, brokerConfig, "", "group.consumer.session.timeout.ms", "8000", false); code != 0 {
		t.Errorf("for all groups: error %d", code)
	}
	if s, err := describeConfig(c, 1, groupConfig, "g", "consumer.session.timeout.ms"); err != nil || *s.Value != "7000" ||
		len(s.ConfigSynonyms) != 3 {
		t.Errorf("%s, %v", shown(s), err)
	}
	list := kmsg.NewPtrListConfigResourcesRequest()
	list.Version, list.ResourceTypes = 1, []int8{int8(groupConfig)}
	if r := brokertest.AskKafka[*kmsg.ListConfigResourcesResponse](c, 1, list); len(r.ConfigResources) != 1 ||
		r.ConfigResources[0].Name != "g" {
		t.Errorf("%+v", r)
	}
	// The setting is in force: who is silent for so long is out.
	m := &newerMember{c: c, group: "g", id: "a"}
	if err := m.beat("orders"); err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	c.Eventually("the session ends", func() error {
		d, err := c.Broker(1).DescribeGroup(t.Context(), "g")
		if err == nil && len(d.Members) > 0 {
			return fmt.Errorf("%d members after %v", len(d.Members), time.Since(start))
		}
		return err
	})
}

// The group that keeps the metadata is described as Kafka's quorum, and features can be set to what they are.
func TestQuorumAndFeatures(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Version = 2
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{{}, {Partition: 1}}
	req.Topics = append(req.Topics, topic)
	c.Eventually("all three vote", func() error {
		r := brokertest.AskKafka[*kmsg.DescribeQuorumResponse](c, 2, req)
		p := r.Topics[0].Partitions
		if len(p[0].CurrentVoters) != 3 || p[0].LeaderID < 1 || p[0].LeaderEpoch < 1 || p[0].HighWatermark < 1 ||
			p[0].CurrentVoters[0].LogEndOffset < 1 || len(r.Nodes) != 3 || p[1].ErrorCode == 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	for version, want := range map[int16]int16{1: 0, 2: 95, 0: 95} {
		update := kmsg.NewPtrUpdateFeaturesRequest()
		update.Version = 2
		f := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		f.Feature, f.MaxVersionLevel = "group.version", version
		update.FeatureUpdates = append(update.FeatureUpdates, f)
		if r := brokertest.AskKafka[*kmsg.UpdateFeaturesResponse](c, 1, update); r.ErrorCode != want {
			t.Errorf("group.version %d: %+v", version, r)
		}
	}
}
