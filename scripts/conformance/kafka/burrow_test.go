package conformance

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const offsetsTopic = "__consumer_offsets"

// burrow stands in for Burrow 1.9.5, a monitor of consumer lag. It makes the same requests with the same library and
// default settings, and accepts only the record versions that Burrow decodes. It watches partition 0 of "orders".
type burrow struct {
	client sarama.Client

	mu        sync.Mutex
	committed map[string]int64  // by group
	owners    map[string]string // the client ID, by group
}

// startBurrow consumes all partitions from the beginning. Burrow exits after any error in these steps.
func startBurrow(t *testing.T, c *cluster) *burrow {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	config := sarama.NewConfig()
	config.ClientID, config.Version, config.Consumer.Return.Errors = "burrow-lagchecker", sarama.V2_8_0_0, true
	client, err := sarama.NewClient(c.seeds(), config)
	must(err)
	var readers sync.WaitGroup
	t.Cleanup(func() {
		readers.Wait()
		_ = client.Close()
	})
	consumer, err := sarama.NewConsumerFromClient(client)
	must(err)
	partitions, err := client.Partitions(offsetsTopic)
	must(err)
	b := &burrow{client: client, committed: map[string]int64{}, owners: map[string]string{}}
	for _, p := range partitions {
		reader, err := consumer.ConsumePartition(offsetsTopic, p, sarama.OffsetOldest)
		must(err)
		t.Cleanup(reader.AsyncClose)
		readers.Go(func() {
			for err := range reader.Errors() {
				t.Log(err) // Burrow also logs them, and goes on
			}
		})
		readers.Go(func() { b.follow(t, reader) })
	}
	return b
}

func (b *burrow) follow(t *testing.T, reader sarama.PartitionConsumer) {
	last := int64(-1)
	for m := range reader.Messages() {
		if err := b.take(m.Key, m.Value); err != nil || m.Offset <= last { // Burrow orders commits by these offsets
			t.Errorf("%s/%d: offset %d after %d: %v", m.Topic, m.Partition, m.Offset, last, err)
		}
		last = m.Offset
	}
}

func (b *burrow) take(key, value []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch version := versionOf(key); version {
	case 0, 1:
		return b.takeOffset(key, value)
	case 2:
		return b.takeGroup(key, value)
	default:
		return fmt.Errorf("key version %d", version)
	}
}

func versionOf(b []byte) int { return int(b[0])<<8 | int(b[1]) }

func (b *burrow) takeOffset(key, value []byte) error {
	if len(value) == 0 {
		return nil
	}
	var k kmsg.OffsetCommitKey
	var v kmsg.OffsetCommitValue
	err := errors.Join(k.ReadFrom(key), v.ReadFrom(value))
	b.committed[k.Group] = v.Offset
	return errors.Join(err, expect("version", v.Version, 3), expect("topic", k.Topic, "orders"),
		expect("has a time", v.CommitTimestamp > 0, true))
}

func (b *burrow) takeGroup(key, value []byte) error {
	var k kmsg.GroupMetadataKey
	var v kmsg.GroupMetadataValue
	if err := k.ReadFrom(key); err != nil || len(value) == 0 {
		delete(b.committed, k.Group)
		return err
	}
	err := v.ReadFrom(value)
	if err != nil || v.Version != 3 || v.ProtocolType != "consumer" {
		return errors.Join(err, expect("version", v.Version, 3))
	}
	if len(v.Members) == 0 {
		delete(b.owners, k.Group)
	}
	for _, m := range v.Members {
		var assigned kmsg.ConsumerMemberAssignment
		if err := assigned.ReadFrom(m.Assignment); err != nil && len(m.Assignment) > 0 {
			return err
		}
		if len(assigned.Topics) > 0 {
			b.owners[k.Group] = m.ClientID
		}
	}
	return nil
}

// end asks each leader for the ends of all listed topics in one request, and returns the end of "orders".
func (b *burrow) end() (end int64, _ error) {
	if err := b.client.RefreshMetadata(); err != nil {
		return 0, err
	}
	topics, err := b.client.Topics()
	if err := errors.Join(err, expect("topics", len(topics), 2)); err != nil {
		return 0, err
	}
	requests := map[*sarama.Broker]*sarama.OffsetRequest{}
	for _, topic := range topics {
		partitions, err := b.client.Partitions(topic)
		if err != nil {
			return 0, err
		}
		for _, p := range partitions {
			leader, err := b.client.Leader(topic, p)
			if err != nil {
				return 0, err
			}
			if requests[leader] == nil {
				requests[leader] = &sarama.OffsetRequest{Version: 4}
			}
			requests[leader].AddBlock(topic, p, sarama.OffsetNewest, 1)
		}
	}
	for leader, req := range requests {
		resp, err := leader.GetAvailableOffsets(req)
		if err != nil {
			return 0, errors.Join(err, leader.Close())
		}
		for topic, partitions := range resp.Blocks {
			for _, block := range partitions {
				if block.Err != sarama.ErrNoError {
					return 0, fmt.Errorf("%s: %w", topic, block.Err)
				}
				if topic == "orders" {
					end = block.Offsets[0]
				}
			}
		}
	}
	return end, nil
}

var errNoGroup = errors.New("the group is not known")

func (b *burrow) status(group string) (committed int64, owner string, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	committed, known := b.committed[group]
	if !known {
		return 0, "", errNoGroup
	}
	return committed, b.owners[group], nil
}

// reports waits for a group's lag, and the client that owns the partition.
func (b *burrow) reports(t *testing.T, group string, lag int64, owner string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s has a lag of %d", group, lag), func() error {
		end, err := b.end()
		committed, client, unknown := b.status(group)
		return errors.Join(err, unknown, expect("lag", end-committed, lag), expect("owner", client, owner))
	})
}

func TestBurrowsRequests(t *testing.T) {
	c := startCluster(t)
	c.createTopic(t, "orders", 1)
	producer := c.client(t, kgo.DefaultProduceTopic("orders"))
	produce := func(n int) {
		for range n {
			if err := producer.ProduceSync(testContext(t), kgo.StringRecord("order")).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	commit := func(group string, at int64) {
		eventually(t, group+" commits", func() error {
			return c.adm.CommitAllOffsets(testContext(t), group, kadm.Offsets{"orders": {0: {Topic: "orders", At: at}}})
		})
	}
	produce(20)
	early := startBurrow(t, c) // before any group has needed the topic
	commit("earlier", 5)
	b := startBurrow(t, c)
	b.reports(t, "earlier", 15, "")
	early.reports(t, "earlier", 15, "")

	for name, protocol := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		member := c.client(t, append(protocol, kgo.ConsumerGroup(name), kgo.ConsumeTopics("orders"), kgo.ClientID(name),
			kgo.DisableAutoCommit())...)
		fetches := member.PollRecords(testContext(t), 1)
		if err := errors.Join(fetches.Err(), member.CommitRecords(testContext(t), fetches.Records()...)); err != nil {
			t.Fatal(err)
		}
		b.reports(t, name, 19, name)
		member.Close()
		b.reports(t, name, 19, "")
	}

	c.kill(c.groupCoordinator(t, "earlier"))
	commit("earlier", 12)
	b.reports(t, "earlier", 8, "")
	produce(10)
	b.reports(t, "earlier", 18, "")

	if _, err := c.adm.DeleteGroup(testContext(t), "earlier"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "Burrow forgets the deleted group", func() error {
		_, _, err := b.status("earlier")
		return expect("error", err, errNoGroup)
	})
}
