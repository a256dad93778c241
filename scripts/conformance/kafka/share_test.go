package conformance

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestShareGroup: three members of a share group (KIP-932), two of which acknowledge each record. One of them is
// killed, then a broker, which comes back, while records keep coming. None is missed, and all are settled in the end.
func TestShareGroup(t *testing.T) {
	for _, i := range []installed{java(), confluent()} {
		t.Run(i.name, func(t *testing.T) { shareGroup(t, i) })
	}
}

func shareGroup(t *testing.T, i installed) {
	if why := i.reason(); why != "" {
		note("no share groups with %s: %s", i.name, why)
		return
	}
	c := startCluster(t)
	const group = "shared"
	c.createTopic(t, group, 3)
	c.configureShareGroup(t, group, "share.record.lock.duration.ms", "5000")
	argv, show := i.client.(*program).argv, &readings{}
	member := func(mode string) *running {
		return start(t, showTo(show), argv, "share", strings.Join(c.seeds(), ","), group, group, mode)
	}
	sent := 0
	more := func(what string) {
		t.Helper()
		send(t, c, franz{}, group, "none", sent, sent+300)
		sent += 300
		eventually(t, "all is done "+what, func() error { return show.complete(0, sent) })
	}
	members := []*running{member("explicit"), member("explicit"), member("implicit")}
	more("by three members")
	if err := members[0].cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	more("after the end of a member")
	victim := c.groupCoordinator(t, group)
	c.kill(victim)
	more("after the end of a broker")
	if err := c.procs.Start(testContext(t), int(victim)-1); err != nil {
		t.Fatal(err)
	}
	more("after its return")
	eventually(t, "all is settled", func() error {
		req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
		resp, err := req.RequestWith(testContext(t), c.client(t))
		if err != nil {
			return err
		}
		left, partitions := int64(0), 0
		for _, topic := range resp.Groups[0].Topics {
			for _, p := range topic.Partitions {
				left += p.Lag
				partitions++
			}
		}
		if left != 0 || partitions != 3 {
			return fmt.Errorf("%d records are left in %d partitions", left, partitions)
		}
		return nil
	})
	for _, m := range members[1:] {
		if err := m.stop(); err != nil {
			t.Error(err)
		}
	}
	rs, err := show.all()
	note("a share group of %s loses a member and a broker: %v, %d records, %d shown twice", i.name,
		map[bool]string{true: "ok", false: "FAILED"}[!t.Failed()], sent, len(rs)-sent)
	if err != nil {
		t.Error(err)
	}
}

// configureShareGroup makes a share group begin with the oldest record, and gives it one more setting.
func (c *cluster) configureShareGroup(t *testing.T, group, key, value string) {
	t.Helper()
	if err := errors.Join(c.alterGroup(t, group, "share.auto.offset.reset", "earliest"),
		c.alterGroup(t, group, key, value)); err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) alterGroup(t *testing.T, group, key, value string) error {
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: group, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}
	altered, err := alter.RequestWith(testContext(t), c.client(t))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(altered.Resources[0].ErrorCode)
}

// shareWithJava starts the Java client with a verb for share groups. The group has the name of its topic.
func shareWithJava(t *testing.T, c *cluster, show *readings, verb, topic string, args ...string) *running {
	t.Helper()
	return start(t, showTo(show), java().orSkip(t).argv,
		append([]string{verb, strings.Join(c.seeds(), ","), topic, topic}, args...)...)
}

// TestSharePoisonRecord has a member fail each poll that contains one record. It must still get all others.
func TestSharePoisonRecord(t *testing.T) {
	const topic, poison, n = "poisoned", 7, 60
	c, show := startCluster(t), &readings{}
	placed := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}
	for p := range int32(6) { // on one broker, because a poll can combine the responses of several
		placed.ReplicaAssignment = append(placed.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{1}})
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = append(create.Topics, placed)
	if made, err := create.RequestWith(testContext(t), c.client(t)); err != nil || made.Topics[0].ErrorCode != 0 {
		t.Fatal(err, made)
	}
	c.configureShareGroup(t, topic, "share.delivery.count.limit", "5")
	send(t, c, franz{}, topic, "none", 0, n)
	shareWithJava(t, c, show, "share-poison", topic, value(poison))
	eventually(t, "the other records are processed", func() error {
		return errors.Join(show.complete(0, poison), show.complete(poison+1, n))
	})
}

// TestShareLateAcknowledgement acknowledges a record that another member has accepted after its lock expired.
func TestShareLateAcknowledgement(t *testing.T) {
	const topic = "slow"
	c, held, accepted := startCluster(t), &readings{}, &readings{}
	c.createTopic(t, topic, 1)
	c.configureShareGroup(t, topic, "share.record.lock.duration.ms", "3000")
	send(t, c, franz{}, topic, "none", 0, 1)
	slow := shareWithJava(t, c, held, "share-hold", topic)
	eventually(t, "a member has the record", func() error { return held.complete(0, 1) })
	shareWithJava(t, c, accepted, "share", topic, "implicit")
	eventually(t, "another member has accepted it", func() error { return accepted.complete(0, 1) })
	if err := slow.stop(); err != nil || !strings.Contains(slow.tail.String(), "InvalidRecordStateException") {
		t.Errorf("commitSync must return the refusal without throwing it: %v: %s", err, slow.tail)
	}
}

// TestShareIsolation checks that a member gets committed records only, and that this cannot be changed.
func TestShareIsolation(t *testing.T) {
	const topic = "transactional"
	c, show := startCluster(t), &readings{}
	c.createTopic(t, topic, 1)
	c.configureShareGroup(t, topic, "share.delivery.count.limit", "5")
	if err := c.alterGroup(t, topic, "share.isolation.level", "read_uncommitted"); !errors.Is(err, kerr.InvalidConfig) {
		t.Errorf("setting read_uncommitted: %v", err)
	}
	cl, ctx := c.client(t, kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic)), testContext(t)
	for i, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, kgo.KeyStringRecord(key(i), value(i))).FirstErr(),
			cl.EndTransaction(ctx, end))
		if err != nil {
			t.Fatal(err)
		}
	}
	shareWithJava(t, c, show, "share", topic, "implicit")
	eventually(t, "the committed record is delivered", func() error { return show.complete(1, 2) })
	if show.complete(0, 1) == nil {
		t.Error("the aborted record was delivered")
	}
}
