package conformance

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

// startKafka starts a real Kafka from its jars, with its default settings.
func startKafka(t *testing.T, brokers int, options ...string) *cluster {
	t.Helper()
	var addrs []string
	for range 2 * brokers {
		addrs = append(addrs, ports.For(t))
	}
	var voters []string
	for i := range brokers {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, addrs[brokers+i]))
	}
	copies := strconv.Itoa(min(brokers, 3))
	argv := javaTool(options...)
	for i := range brokers {
		dir := t.TempDir()
		config := filepath.Join(dir, "server.properties")
		if err := os.WriteFile(config, []byte(strings.Join([]string{
			"process.roles=broker,controller", "node.id=" + strconv.Itoa(i+1),
			"controller.quorum.voters=" + strings.Join(voters, ","),
			"listeners=PLAINTEXT://" + addrs[i] + ",CONTROLLER://" + addrs[brokers+i], "controller.listener.names=CONTROLLER",
			"log.dirs=" + filepath.Join(dir, "data"), "offsets.topic.replication.factor=" + copies,
			"offsets.topic.num.partitions=3",
			"transaction.state.log.replication.factor=" + copies,
			"transaction.state.log.min.isr=" + strconv.Itoa((min(brokers, 3)+1)/2),
			"group.initial.rebalance.delay.ms=0", "log.retention.hours=72",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		}, "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		format := slices.Concat(
			argv[1:],
			[]string{"kafka.tools.StorageTool", "format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", config},
		)
		if said, err := exec.CommandContext(testContext(t), argv[0], format...).CombinedOutput(); err != nil {
			t.Fatalf("formatting Kafka's folder: %v: %s", err, said)
		}
		start(t, func(string) {}, append(argv[:len(argv):len(argv)], "kafka.Kafka"), config)
	}
	c := &cluster{t: t, kafka: addrs[:brokers]}
	c.adm = kadm.NewClient(c.client(t))
	eventually(t, "Kafka answers", func() error {
		m, err := c.adm.BrokerMetadata(testContext(t))
		if err == nil && len(m.Brokers) < brokers {
			err = fmt.Errorf("%d brokers", len(m.Brokers))
		}
		return err
	})
	return c
}

// mirror runs MirrorMaker 2 from one cluster to another.
func mirror(t *testing.T, from, to *cluster, topics string, more properties) *running {
	t.Helper()
	config := properties{
		"clusters":                            "from, to",
		"from.bootstrap.servers":              strings.Join(from.seeds(), ","),
		"to.bootstrap.servers":                strings.Join(to.seeds(), ","),
		"from->to.enabled":                    "true",
		"from->to.topics":                     topics,
		"replication.policy.class":            "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
		"sync.group.offsets.enabled":          "true",
		"sync.group.offsets.interval.seconds": "1",
		"emit.checkpoints.interval.seconds":   "1",
		"refresh.groups.interval.seconds":     "1",
		"sync.topic.configs.interval.seconds": "1",
		"plugin.discovery":                    "service_load",
	}
	if from.kafka != nil || to.kafka != nil { // a Kafka of one broker
		for _, topic := range []string{"", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic."} {
			config[topic+"replication.factor"] = "1"
		}
		for _, topic := range []string{"config", "offset", "status"} {
			config[topic+".storage.replication.factor"] = "1"
		}
	}
	for key, value := range more {
		config[key] = value
	}
	return runConnect(t, "org.apache.kafka.connect.mirror.MirrorMaker", config)
}

// hasOffsets says whether a group has begun in all partitions of a topic.
func hasOffsets(t *testing.T, c *cluster, group, topic string, partitions int32) error {
	offsets, err := c.adm.FetchOffsets(testContext(t), group)
	if err != nil {
		return err
	}
	for p := range partitions {
		if o, ok := offsets.Lookup(topic, p); !ok || o.At == 0 {
			return fmt.Errorf("%v", offsets)
		}
	}
	return nil
}

// kafkaCheck is what 'flotilla kafka-check' says of a cluster.
func kafkaCheck(t *testing.T, c *cluster) (said struct {
	Findings []struct {
		Kind, What string
		Topics     []string
	}
	LeaveOut, Unread []string
}) {
	t.Helper()
	cmd := exec.CommandContext(testContext(t), binary, "kafka-check", c.seeds()[0], "-o", "json")
	cmd.Env = []string{"LC_ALL=C"} // it refuses variables of Flotilla's that it does not know, such as FLOTILLA_BINARY
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &said)
	}
	if err != nil {
		t.Fatalf("kafka-check: %v: %s", err, out)
	}
	return said
}

// TestMoveFromKafka moves an application from a real Kafka, and back again: kafka-check says what will differ,
// MirrorMaker 2 copies topics, their settings and the offsets of a group, the application changes over, and another
// MirrorMaker carries back what it writes from then on. The group misses nothing on either way.
func TestMoveFromKafka(t *testing.T) {
	const topic, group, partitions, n = "orders", "billing", 3, 3000
	if noConnect() {
		return
	}
	kafka, flotilla := startKafka(t, 1, "-Xmx512m"), startCluster(t)
	kafka.createTopic(t, topic, partitions, "retention.ms", "7200000", "unclean.leader.election.enable", "true")
	said := kafkaCheck(t, kafka)
	if len(said.Unread) > 0 || !slices.Equal(said.LeaveOut, []string{"unclean.leader.election.enable"}) ||
		len(
			said.Findings,
		) != 2 || said.Findings[0].Kind != "missing" || !slices.Equal(said.Findings[0].Topics, []string{topic}) ||
		!strings.Contains(said.Findings[1].What, "log.retention.ms=259200000") {
		t.Errorf("kafka-check says %+v", said)
	}

	reads := func(c *cluster, from, to int) {
		t.Helper()
		show := &readings{}
		m := franz{}.join(t, c, group, topic, show)
		eventually(t, "the group reads on", func() error { return show.complete(from, to) })
		if err := m.stop(); err != nil {
			t.Fatal(err)
		}
	}
	stores := func(c *cluster, to int) {
		t.Helper()
		eventually(t, "all is copied", func() error {
			stored := int64(0)
			for _, end := range c.ends(t, topic) {
				stored += end
			}
			if stored < int64(to) {
				return fmt.Errorf("%d of %d records", stored, to)
			}
			return nil
		})
		stored := readingsOf(c.read(t, topic))
		if err := errors.Join(exactly(stored, 0, to), ordered(stored)); err != nil {
			t.Fatal(err)
		}
	}

	send(t, kafka, franz{}, topic, "zstd", 0, n/3)
	reads(kafka, 0, n/3)
	there := mirror(t, kafka, flotilla, topic, properties{
		"replication.factor":        "3",
		"config.properties.exclude": strings.Join(said.LeaveOut, ","),
	})
	stores(flotilla, n/3)
	eventually(
		t,
		"the group's offsets are there",
		func() error { return hasOffsets(t, flotilla, group, topic, partitions) },
	)
	send(t, kafka, franz{}, topic, "zstd", n/3, n/2)
	stores(flotilla, n/2)
	described, err := flotilla.adm.DescribeTopicConfigs(testContext(t), topic)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(
		described[0].Configs,
		func(c kadm.Config) bool { return c.Key == "retention.ms" && c.MaybeValue() == "7200000" },
	) {
		t.Errorf("the topic's retention was not copied: %v", described)
	}

	// The change: nobody writes, the mirror has ended, and the one that goes back begins at the ends. It has begun
	// everywhere when it copies records from each partition of another topic.
	_ = there.cmd.Process.Kill()
	_ = there.wait()
	flotilla.createTopic(t, "changeover", 6)
	mirror(t, flotilla, kafka, topic+",changeover", properties{"from->to.consumer.auto.offset.reset": "latest"})
	eventually(t, "the mirror back has begun", func() error {
		marks := make([]*kgo.Record, 6)
		for p := range marks {
			marks[p] = &kgo.Record{Topic: "changeover", Partition: int32(p)}
		}
		producer := flotilla.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer producer.Close()
		if err := producer.ProduceSync(testContext(t), marks...).FirstErr(); err != nil {
			return err
		}
		ends, err := kafka.adm.ListEndOffsets(testContext(t), "changeover")
		if err := errors.Join(err, ends.Error()); err != nil {
			return err
		}
		for p := range marks {
			if o, ok := ends.Lookup("changeover", int32(p)); !ok || o.Offset == 0 {
				return fmt.Errorf("nothing came from partition %d", p)
			}
		}
		return nil
	})
	reads(flotilla, n/3, n/2)
	send(t, flotilla, franz{}, topic, "zstd", n/2, 2*n/3)
	reads(flotilla, n/2, 2*n/3)

	// And back.
	stores(kafka, 2*n/3)
	send(t, kafka, franz{}, topic, "zstd", 2*n/3, n)
	reads(kafka, 2*n/3, n)
	note("from Kafka 4.4.0 to Flotilla and back, by MirrorMaker 4.4.0, with groups' offsets: %s",
		map[bool]string{true: "FAILED", false: "ok"}[t.Failed()])
}

// TestMirrorMaker: MirrorMaker 2 copies a topic and a group's offsets from one cluster of Flotilla to another. The
// group goes on there and misses nothing.
func TestMirrorMaker(t *testing.T) {
	const topic, group, n = "orders", "billing", 3000
	if noConnect() {
		return
	}
	from, to := startCluster(t), startCluster(t)
	from.createTopic(t, topic, 3)
	send(t, from, franz{}, topic, "zstd", 0, n/2)
	show := &readings{}
	m := franz{}.join(t, from, group, topic, show)
	eventually(t, "the group reads half", func() error { return show.complete(0, n/2) })
	if err := m.stop(); err != nil {
		t.Fatal(err)
	}
	mirror(t, from, to, topic, nil)
	eventually(t, "the group's offsets are there", func() error { return hasOffsets(t, to, group, topic, 3) })
	send(t, from, franz{}, topic, "zstd", n/2, n)
	show = &readings{}
	m = franz{}.join(t, to, group, topic, show)
	eventually(t, "the group goes on in the other cluster", func() error { return show.complete(n/2, n) })
	if err := m.stop(); err != nil {
		t.Error(err)
	}
	stored := readingsOf(to.read(t, topic))
	if err := errors.Join(exactly(stored, 0, n), ordered(stored)); err != nil {
		t.Error(err)
	}
	note("MirrorMaker 4.4.0 between two clusters, with groups' offsets: %s",
		map[bool]string{true: "FAILED", false: "ok"}[t.Failed()])
}
