package e2e

import (
	"archive/zip"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

var update = flag.Bool("update", false,
	"write the data directory of the newest feature level in testdata anew; see docs/internals/testing.md")

// Every release opens the data directories that earlier ones wrote, and goes on in them.
func TestEarlierDataDirs(t *testing.T) {
	t.Parallel()
	if *update {
		writeDataDir(t, fmt.Sprintf("testdata/level-%d.zip", feature.Newest))
	}
	files, err := filepath.Glob("testdata/level-*.zip")
	if err != nil || len(files) == 0 {
		t.Fatalf("no data directories: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) { testDataDir(t, file) })
	}
}

// Nobody but the owner can read what a broker stores, also in a directory that was made for it and is open to all.
func TestDataIsForItsOwner(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		if err := os.Mkdir(cfg.DataDir, 0o755); err != nil {
			t.Fatal(err)
		}
	}})
	c.CreateTopic("t", 1, 1)
	send(t, c, 0, batchOf(t, record.None, "x"))
	c.Stop(1) // which writes checkpoints and a snapshot
	files := 0
	err := filepath.WalkDir(c.Node(1).Dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == c.Node(1).Dir {
			return err
		}
		info, err := e.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s: %v", path, info.Mode())
		}
		if files++; err == nil && e.Name() == "metadata" {
			return fs.SkipDir // nobody else gets into it
		}
		return err
	})
	if err != nil || files < 8 {
		t.Errorf("%d files: %v", files, err)
	}
}

// writeDataDir fills a broker with one of each thing that it keeps, and packs its data directory. Half of that is in
// checkpoints and snapshots, the rest only in logs, as after a crash.
func writeDataDir(t *testing.T, file string) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.OffsetsPartitions, cfg.Compaction.Every = 1, 10*time.Millisecond
	}})
	c.CreateTopic("t", 2, 1, "retention.ms", "-1")
	fillCompacted(t, c)
	ctx, cancel := c.Context()
	defer cancel()
	producer, err := pb.NewLogClient(c.Any()).InitProducer(ctx, &pb.InitProducerRequest{})
	if err != nil {
		t.Fatal(err)
	}
	send(t, c, 1, idempotent(t, producer.GetProducerId()))
	c.CreateTopic("open", 1, 1)
	begin(ctx, t, transactional(t, newClient(t, c), "left-open", client.WithTransactionTimeout(10*time.Second)), "open",
		"never committed")
	entry := api.ACL{
		Type: api.ResourceTopic, Name: "t", Pattern: api.PatternPrefixed, Principal: "User:ada", Host: "*",
		Operation: api.OpRead, Permission: api.Allow,
	}
	if err := errors.Join(append(c.Broker(1).CreateACLs(ctx, []api.ACL{entry}),
		c.Broker(1).AlterUser(ctx, credentialOf(t, "ada", "correct")))...); err != nil {
		t.Fatal(err)
	}
	for i := range dataDirRecords {
		if i == dataDirRecords/2 {
			c.Stop(1)
			c.Restart(1)
		}
		send(t, c, 0, batchOf(t, record.Compression(i%5), strconv.Itoa(i)))
		commitAt(t, c, int64(i))
	}
	c.Crash(1)
	var packed bytes.Buffer
	z := zip.NewWriter(&packed)
	if err := errors.Join(z.AddFS(os.DirFS(c.Node(1).Dir)), z.Close(),
		os.WriteFile(file, packed.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// fillCompacted writes the keys 0 to 9 of the topic "c" again and again, and waits until some of it is condensed.
func fillCompacted(t *testing.T, c *brokertest.Cluster) {
	t.Helper()
	c.CreateTopic("c", 1, 1, "cleanup.policy", "compact", "segment.bytes", "65536", "min.cleanable.dirty.ratio", "0.01",
		"delete.retention.ms", "0")
	ctx, cancel := c.Context()
	defer cancel()
	for range 20 {
		rs := &pb.Records{}
		for key := range 10 {
			rs.Records = append(rs.Records, &pb.Record{Key: []byte(strconv.Itoa(key)), Value: bytes.Repeat([]byte{'x'}, 1000)})
		}
		req := &pb.ProduceRequest{Topic: "c", Payload: &pb.ProduceRequest_Records{Records: rs}}
		if _, err := pb.NewLogClient(c.Any()).Produce(ctx, req); err != nil {
			t.Fatal(err)
		}
	}
	c.Eventually("the topic is compacted", func() error {
		segments, _ := filepath.Glob(filepath.Join(c.Node(1).Dir, "partitions", "c-0.*", "*.log"))
		if len(segments) != 2 {
			return fmt.Errorf("the sealed segments are not merged: %v", segments)
		}
		return nil
	})
}

const dataDirRecords = 20 // in t/0, whose values are 0, 1, ...

func testDataDir(t *testing.T, file string) {
	z, err := zip.OpenReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		if err := os.CopyFS(cfg.DataDir, z); err != nil {
			t.Fatal(err)
		}
	}})
	c.Eventually("the replicas open; docs/internals/testing.md says what to do if a format has changed", func() error {
		ctx, cancel := c.Context()
		defer cancel()
		st, err := pb.NewClusterClient(c.Any()).Status(ctx, &pb.StatusRequest{})
		if err != nil || len(st.GetProblems()) > 0 {
			return fmt.Errorf("%v, %v", st.GetProblems(), err)
		}
		return nil
	})
	ctx, cancel := c.Context()
	defer cancel()
	c.Eventually("the transaction that was left open is aborted",
		func() error { return inState(ctx, newClient(t, c), "left-open", "CompleteAbort") })
	keys := map[string]int{}
	for _, r := range c.ReadAll("c", 0) {
		keys[string(r.GetKey())]++
	}
	if len(keys) != 10 || keys["0"] >= 20 {
		t.Errorf("records by key of a compacted topic: %v", keys)
	}
	want := dataDirRecords
	for range 2 {
		got := c.ReadAll("t", 0)
		for i, r := range got {
			if string(r.GetValue()) != strconv.Itoa(i) {
				t.Fatalf("record %d is %q", i, r.GetValue())
			}
		}
		if len(got) != want {
			t.Fatalf("%d records, want %d", len(got), want)
		}
		if at := committedAt(t, c); at != int64(want-1) {
			t.Errorf("the group is at %d, want %d", at, want-1)
		}
		everything := api.ACLFilter{Type: api.ResourceAny, Pattern: api.PatternAny, Operation: api.OpAny,
			Permission: api.PermissionAny}
		users, err := c.Broker(1).DescribeUsers(t.Context(), []string{"ada"})
		entries, aclErr := c.Broker(1).DescribeACLs(t.Context(), everything)
		if err := errors.Join(err, aclErr); err != nil || len(users) != 1 || len(entries) != 1 {
			t.Errorf("users %v and entries %v, %v", users, entries, err)
		}
		// The producer is still known: what it sends again is not stored twice.
		id, err := strconv.ParseInt(string(c.ReadAll("t", 1)[0].GetValue()), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		if offset := send(t, c, 1, idempotent(t, id)); offset != 0 || len(c.ReadAll("t", 1)) != 1 {
			t.Errorf("a batch that was sent again is at offset %d", offset)
		}
		// It goes on, and finds that again, too.
		c.Produce("t", 0, strconv.Itoa(want))
		commitAt(t, c, int64(want))
		want++
		c.Stop(1)
		c.Restart(1)
	}
}

// idempotent is the first batch of a producer: one record that tells the producer's ID.
func idempotent(t *testing.T, producer int64) []byte {
	t.Helper()
	b := record.NewBuilder(record.BuilderOptions{ProducerID: producer})
	err := b.Append(record.Record{Value: []byte(strconv.FormatInt(producer, 10))})
	batch, buildErr := b.Build()
	if err := errors.Join(err, buildErr); err != nil {
		t.Fatal(err)
	}
	return batch
}

func send(t *testing.T, c *brokertest.Cluster, partition int32, batch []byte) (offset int64) {
	t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	resp, err := pb.NewLogClient(c.Any()).Produce(ctx,
		&pb.ProduceRequest{Topic: "t", Partition: partition, Payload: &pb.ProduceRequest_Batch{Batch: batch}})
	if err != nil {
		t.Fatal(err)
	}
	return resp.GetBaseOffset()
}

func commitAt(t *testing.T, c *brokertest.Cluster, offset int64) {
	t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	commits := map[client.TopicPartition]client.Commit{{Topic: "t"}: {Offset: offset}}
	if err := newClient(t, c).Admin().CommitOffsets(ctx, "g", commits); err != nil {
		t.Fatal(err)
	}
}

func committedAt(t *testing.T, c *brokertest.Cluster) int64 {
	t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	tp := client.TopicPartition{Topic: "t"}
	got, err := newClient(t, c).Admin().FetchOffsets(ctx, "g", tp)
	if err != nil {
		t.Fatal(err)
	}
	return got[tp].Offset
}
