package migrate_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"flag"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

var firstBinary = flag.String("first-release", "", "absolute path of the binary of commit b7d6d8e, for TestUpgrade")

// TestUpgrade upgrades three broker processes that hold the flights data, half of it consumed by a group. Before that
// it attempts a rolling upgrade, and afterwards a downgrade.
func TestUpgrade(t *testing.T) {
	if *binary == "" || *firstBinary == "" {
		t.Skip("needs -binary and -first-release")
	}
	for _, end := range copies {
		t.Run(end, func(t *testing.T) { testUpgrade(t, end == "killed") })
	}
}

func testUpgrade(t *testing.T, kill bool) {
	c := try(procs.NewCluster(procs.Config{Binary: *firstBinary, Brokers: 4, Expect: 3, Kafka: true,
		Extra: []string{"--offsets-partitions=3", "--compare-every=500ms"}})).must(t)
	defer c.Close()
	open := func() *session { return connect(t, addresses{grpc: c.Addrs()[0], kafka: c.KafkaAddrs()[0]}) }
	s := open()
	ok(t, c.StartAll(s.ctx))
	flights := storeFlights(s)

	ok(t, c.Stop(2, time.Minute))
	startFails(s, c, 2, *binary, "stop all brokers")
	ok(t, c.Use(*firstBinary))
	ok(t, c.Start(s.ctx, 2))

	consumed := consume(s, "analysts", len(flights)/2)
	if kill {
		for i := range 3 {
			c.Kill(i)
		}
	} else {
		startFails(s, c, 3, *binary, "stop all brokers") // a new broker
		ok(t, c.StopAll(time.Minute))
	}
	s = open()
	ok(t, c.Use(*binary))
	ok(t, c.StartSome(s.ctx, []int{0, 1}))
	oldBrokerIsRefused(s, c, 2)
	ok(t, c.Use(*binary))
	ok(t, c.Start(s.ctx, 2))

	ok(t, c.Stop(1, time.Minute))
	startFails(s, c, 1, *firstBinary, "version 2, this release knows 1")
	ok(t, c.Use(*binary))
	ok(t, c.Start(s.ctx, 1))

	s = open()
	sameRecords(t, consume(s, "newcomers", len(flights)), flights)
	sameRecords(t, append(consumed, consume(s, "analysts", len(flights)-len(consumed))...), flights)
	s.eventually("the cluster is healthy", func() bool { return len(try(s.admin.Status(s.ctx)).must(t).Problems) == 0 })
	for i := range 3 {
		equal(t, "a replica was rebuilt", logHas(t, c, i, "set aside"), false)
	}
	t.Logf("read %d records; the group resumed after %d", len(flights), len(consumed))
}

func storeFlights(s *session) (records []*client.Record) {
	packed := try(os.ReadFile("../../../scripts/demo/data/flights-20k.ndjson.gz")).must(s)
	for line := range bytes.Lines(try(io.ReadAll(try(gzip.NewReader(bytes.NewReader(packed))).must(s))).must(s)) {
		_, route, _ := bytes.Cut(line, []byte(`"origin"`))
		records = append(records, &client.Record{Topic: "flights", Key: route, Value: line})
	}
	try(s.admin.CreateTopic(s.ctx, client.TopicSpec{Name: "flights", Partitions: 6, ReplicationFactor: 3,
		Settings: settings{"segment.bytes": "65536"}})).must(s)
	producer := try(s.client.NewProducer()).must(s)
	for batch := range slices.Chunk(records, 500) {
		ok(s, producer.Produce(s.ctx, batch...))
	}
	ok(s, producer.Close(s.ctx))
	return records
}

// consume reads and commits at least count records as the only member of a group.
func consume(s *session, group string, count int) (records []*client.Record) {
	member := try(s.client.NewGroupConsumer(group, []string{"flights"}, client.WithStart(client.Earliest()))).must(s)
	for len(records) < count {
		records = append(records, try(member.Poll(s.ctx)).must(s)...)
		ok(s, member.Commit(s.ctx))
	}
	ok(s, member.Close(s.ctx))
	return records
}

// sameRecords compares the records of each partition, in order.
func sameRecords(t *testing.T, got, want []*client.Record) {
	t.Helper()
	byPartition := func(a, b *client.Record) int { return int(a.Partition - b.Partition) }
	slices.SortStableFunc(got, byPartition)
	slices.SortStableFunc(want, byPartition)
	equal(t, "records", len(got), len(want))
	fields := func(r *client.Record) []any { return []any{r.Partition, r.Offset, string(r.Key), string(r.Value)} }
	for i := range got {
		equal(t, "record", fields(got[i]), fields(want[i]))
	}
}

func startFails(s *session, c *procs.Cluster, i int, binary, message string) {
	s.Helper()
	ok(s, c.Use(binary))
	err := c.Start(s.ctx, i)
	c.Kill(i)
	if err == nil || !strings.Contains(err.Error(), message) {
		s.Fatalf("got %v, want an error with %q", err, message)
	}
	s.Log(strings.TrimSpace(err.Error()[strings.LastIndex(strings.TrimSpace(err.Error()), "\n"):]))
}

// oldBrokerIsRefused runs the first release beside migrated brokers.
func oldBrokerIsRefused(s *session, c *procs.Cluster, i int) {
	ok(s, c.Use(*firstBinary))
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	started := make(chan error, 1)
	go func() { started <- c.Start(ctx, i) }()
	s.eventually("the old broker is refused", func() bool { return logHas(s, c, i, "upgrade broker 3 too") })
	cancel()
	equal(s, "the old broker became ready", <-started == nil, false)
	c.Kill(i)
}

func logHas(t testing.TB, c *procs.Cluster, i int, text string) bool {
	return bytes.Contains(try(os.ReadFile(c.LogFile(i))).must(t), []byte(text))
}
