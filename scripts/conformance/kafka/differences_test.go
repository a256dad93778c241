package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// These tests show what clients do where Flotilla differs from Kafka. The list of differences names them.

// TestRefusedSettings checks that the application gets an error that names the setting, and no topic.
func TestRefusedSettings(t *testing.T) {
	c := startCluster(t)
	for _, setting := range []string{
		"min.insync.replicas=3", "unclean.leader.election.enable=true", "max.message.bytes=104857600",
		"max.message.bytes=1000", "max.decompressed.message.bytes=1000000",
	} {
		name, value, _ := strings.Cut(setting, "=")
		made, err := c.adm.CreateTopic(testContext(t), 1, 3, map[string]*string{name: &value}, "refused")
		if !errors.Is(err, kerr.InvalidConfig) || !strings.Contains(made.ErrMessage, name) {
			t.Errorf("%s: %v: %s", setting, err, made.ErrMessage)
		}
	}
	c.createTopic(t, "refused", 1, "min.insync.replicas", "2")
}

// TestRefusedNames checks that the application gets an error, and does not wait.
func TestRefusedNames(t *testing.T) {
	const topic = "named"
	c, long := startCluster(t), strings.Repeat("n", 513)
	c.createTopic(t, topic, 1)
	err := c.client(t, kgo.ConsumerGroup(long), kgo.ConsumeTopics(topic)).PollFetches(testContext(t)).Err()
	if !errors.Is(err, kerr.InvalidRequest) {
		t.Errorf("a long group ID: %v", err)
	}
	if err := c.client(t, kgo.TransactionalID(long)).BeginTransaction(); !errors.Is(err, kerr.InvalidRequest) {
		t.Errorf("a long transactional ID: %v", err)
	}
	if err := c.commit(t, "", topic, 0); err != nil {
		t.Errorf("an empty group ID: %v", err)
	}
}

// commit commits an offset of partition 0.
func (c *cluster) commit(t *testing.T, group, topic string, offset int64) error {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	return c.adm.CommitAllOffsets(testContext(t), group, offsets)
}

// TestNegativeOffsets checks where a consumer begins after a negative offset has replaced its committed one.
func TestNegativeOffsets(t *testing.T) {
	const topic, committed, reset = "negative", 8, 4
	c := startCluster(t)
	c.createTopic(t, topic, 1)
	send(t, c, franz{}, topic, "none", 0, 10)
	for _, want := range []struct {
		offset, begins int64
		err            error
	}{{-1, reset, nil}, {-2, 0, nil}, {-3, reset, nil}} {
		group := fmt.Sprint("group", want.offset)
		err := errors.Join(c.commit(t, group, topic, committed), c.commit(t, group, topic, want.offset))
		cl := c.client(t, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
			kgo.ConsumeResetOffset(kgo.NewOffset().At(reset)))
		begins := readUntil(t, cl, func(rs []*kgo.Record) bool { return len(rs) > 0 })[0].Offset
		if !errors.Is(err, want.err) || begins != want.begins {
			t.Errorf("the commit gave %v and the consumer began at %d, want %+v", err, begins, want)
		}
	}
}

// TestProducersWhileMemoryIsShort starts producers while their partition refuses new ones. No send may fail.
func TestProducersWhileMemoryIsShort(t *testing.T) {
	const shortage = 15 * time.Second
	c := startWith(t, nil, "--memory-limit", "256MiB")
	c.createTopic(t, forgetfulTopic, 1)
	err := addProducers(t, c, forgetfulTopic, 2)
	var fillers []string
	for i := 0; err == nil && i < 10; i++ {
		fillers = append(fillers, fmt.Sprint("filler-", i))
		c.createTopic(t, fillers[i], 1)
		err = addProducers(t, c, fillers[i], 19)
	}
	if !errors.Is(err, kerr.NotEnoughReplicas) {
		t.Fatalf("filling the memory for producers: %v", err)
	}
	end := kgo.NewOffset().At(c.ends(t, forgetfulTopic)[0])
	writers := startWriters(t, c, false)
	for _, w := range writers {
		w.write(1)
	}
	ctx, cancel := context.WithTimeout(t.Context(), shortage)
	defer cancel()
	reader := c.client(t, kgo.ConsumeTopics(forgetfulTopic), kgo.ConsumeResetOffset(end))
	if n := reader.PollFetches(ctx).NumRecords(); n > 0 {
		t.Fatalf("%d records were stored during the shortage", n)
	}
	if _, err := c.adm.DeleteTopics(testContext(t), fillers...); err != nil {
		t.Fatal(err)
	}
	finishWriters(t, c, writers, false)
}

// TestCommitAfterCoordinatorMove kills the coordinator of a transaction of kafkajs, which never resends an EndTxn. The
// producer has written to all brokers, so its connection is older than the new coordinator.
func TestCommitAfterCoordinatorMove(t *testing.T) {
	const name, records = "moved", 40
	t.Setenv("NODE_PATH", cache("js", "node_modules"))
	argv := kafkaJS().orSkip(t).argv
	c := startCluster(t)
	c.createTopic(t, name, 3)
	p := programProducer{running: start(t, func(string) {}, argv, "transact", strings.Join(c.seeds(), ","), name, name)}
	for i := range records {
		if err := p.send(i); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the transaction has its records", func() error {
		ends := c.ends(t, name)
		return expect("the records", ends[0]+ends[1]+ends[2], records)
	})
	await := func(state string) (coordinator int32) {
		eventually(t, "the transaction is "+state, func() error {
			adm := kadm.NewClient(c.client(t)) // an older one would keep asking the dead coordinator
			defer adm.Close()
			described, err := adm.DescribeTransactions(testContext(t), name)
			coordinator = described[name].Coordinator
			return errors.Join(err, expect("the state", described[name].State, state))
		})
		return coordinator
	}
	c.kill(await("Ongoing"))
	await("Ongoing")
	if err := p.close(); err != nil {
		t.Fatal(err)
	}
	await("CompleteCommit")
}

// TestCommitOnStaleConnection has the broker refuse the first EndTxn of each client of the older transaction protocol.
// All but kafkajs send it again. kafkajs has one connection to a broker, so only another process can cause this.
func TestCommitOnStaleConnection(t *testing.T) {
	t.Setenv("NODE_PATH", cache("js", "node_modules"))
	c := startCluster(t)
	for _, i := range []installed{confluent(), kafkaPython(), aiokafka(), kafkaJS()} {
		t.Run(i.name, func(t *testing.T) {
			c.createTopic(t, i.name, 1)
			p := programProducer{running: start(t, func(string) {}, i.orSkip(t).argv, "transact", c.seeds()[0], i.name, i.name)}
			if err := p.send(0); err != nil {
				t.Fatal(err)
			}
			err := commitOnStaleConnection(t, c, i.name, p.close)
			if retries := i.name != "kafkajs"; retries != (err == nil) {
				t.Errorf("the commit ended with: %v", err)
			}
		})
	}
	t.Run("sarama", func(t *testing.T) {
		const name = "sarama"
		c.createTopic(t, name, 1)
		cfg := saramaConfig(c)
		cfg.Producer.Transaction.ID = name
		p, err := sarama.NewSyncProducer(c.seeds(), cfg)
		if err == nil {
			err = errors.Join(p.BeginTxn(), p.SendMessages([]*sarama.ProducerMessage{{Topic: name}}))
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(commitOnStaleConnection(t, c, name, p.CommitTxn), p.Close()); err != nil {
			t.Error(err)
		}
	})
}

// commitOnStaleConnection adds a transaction's partition again by a newer connection. name is the topic and the
// transactional ID. It checks that the transaction's state agrees with the result of commit, and returns that.
func commitOnStaleConnection(t *testing.T, c *cluster, name string, commit func() error) error {
	eventually(t, "the transaction has a record", func() error { return expect("the end", c.ends(t, name)[0], 1) })
	described, err := c.adm.DescribeTransactions(testContext(t), name)
	if err != nil {
		t.Fatal(err)
	}
	d := described[name]
	add := kmsg.AddPartitionsToTxnRequest{TransactionalID: name, ProducerID: d.ProducerID, ProducerEpoch: d.ProducerEpoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: name, Partitions: []int32{0}}}}
	_, err = add.RequestWith(testContext(t), c.client(t, kgo.MaxVersions(kversion.V3_0_0())))
	if err != nil {
		t.Fatal(err)
	}
	result, want := commit(), "CompleteCommit"
	if result != nil {
		want = "Ongoing"
	}
	eventually(t, "the transaction is "+want, func() error {
		now, err := c.adm.DescribeTransactions(testContext(t), name)
		return errors.Join(err, expect("the state", now[name].State, want))
	})
	log, err := os.ReadFile(c.procs.LogFile(int(d.Coordinator) - 1))
	if err != nil || !regexp.MustCompile("stale EndTxn.*"+name).Match(log) {
		t.Errorf("the coordinator has refused no EndTxn: %v", err)
	}
	return result
}

// TestStaticLeaderReturns restarts the static leader of a group with a version of JoinGroup before 9.
func TestStaticLeaderReturns(t *testing.T) {
	const topic = "static"
	c := startCluster(t)
	c.createTopic(t, topic, 1)
	send(t, c, franz{}, topic, "none", 0, 1)
	for range 2 {
		cl := c.client(t, kgo.MaxVersions(kversion.V2_8_0()), kgo.ConsumerGroup(topic), kgo.InstanceID("only"),
			kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
		readUntil(t, cl, func(rs []*kgo.Record) bool { return len(rs) > 0 })
		if _, generation := cl.GroupMetadata(); generation != 1 {
			t.Errorf("the group has rebalanced to generation %d", generation)
		}
		cl.Close()
	}
}
