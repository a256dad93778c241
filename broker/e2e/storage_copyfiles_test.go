package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// TestNewReplicaGetsFiles: a replica that is built anew has the leader's sealed segments, and not others of the same
// entries.
func TestNewReplicaGetsFiles(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3, "segment.bytes", "65536")
	for range 40 {
		c.Produce("t", 0, strings.Repeat("x", 10<<10))
	}
	c.Crash(3)
	if err := os.RemoveAll(c.Node(3).Dir); err != nil {
		t.Fatal(err)
	}
	c.Produce("t", 0, "behind the segments")
	c.Restart(3)
	c.WaitReplicated("t", 0, 1, 2, 3)
	c.EnsureSame("t", 0)
	c.Produce("t", 0, "and on")
	c.WaitReplicated("t", 0, 1, 2, 3)
	c.EnsureSame("t", 0)
	if a, b := firstSalt(t, c, 1), firstSalt(t, c, 2); bytes.Equal(a, b) {
		t.Fatalf("the replicas of the beginning have the same salt: %x", a)
	}
	if got := firstSalt(t, c, 3); !bytes.Equal(got, firstSalt(t, c, 1)) && !bytes.Equal(got, firstSalt(t, c, 2)) {
		t.Errorf("the first segment was not copied: its salt is %x", got)
	}
}

// TestCopyOfADamagedLogWithGaps: no follower asks for the entries of such a log, and no scrub comes by. The leader
// still learns of its damage from the new replica, and that one is built from the next leader.
func TestCopyOfADamagedLogWithGaps(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.Compaction.Every, cfg.Scrub.Every = 20*time.Millisecond, time.Hour
	}})
	c.CreateTopic("t", 1, 3, "cleanup.policy", "compact", "segment.bytes", "65536", "delete.retention.ms", "0",
		"min.cleanable.dirty.ratio", "0")
	producer := kafkaClient(t, c, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 40 {
		r := &kgo.Record{Key: fmt.Append(nil, i%3), Value: make([]byte, 10<<10)}
		if err := producer.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	c.Add(4)
	c.AwaitPreferred("t")
	leader := c.Leader("t", 0)
	was, _ := c.Broker(leader).LocalReplica(api.TopicPartition{Topic: "t"})
	flip := harm{"CRC of the first frame", ".log", 0, func(b []byte) []byte { b[68] ^= 1; return b }}
	c.Eventually("the leader has one condensed segment, and the newest", func() error {
		if _, err := replicaFile(c, leader, 0, harm{ext: ".log", nth: 2}); err == nil {
			return errors.New("there are more")
		}
		return nil
	})
	path, err := replicaFile(c, leader, 0, flip)
	if err != nil {
		t.Fatal(err)
	}
	flip.apply(t, path)
	if codes := reassign(c, 1, "t", map[int32][]int32{0: {1, 2, 3, 4}}); codes[0] != 0 {
		t.Fatalf("error %d", codes[0])
	}
	awaitRebuilt(c, leader, 0, string(was.LocalID), "the leader's damaged replica")
	c.WaitReplicated("t", 0, 1, 2, 3, 4)
	c.EnsureSame("t", 0)
}

// firstSalt reads the salt of the first segment of the only topic's replica on a broker.
func firstSalt(t *testing.T, c *brokertest.Cluster, id api.BrokerID) []byte {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(c.Node(id).Dir, "partitions", "t-0.*", "00000000000000000001.log"))
	if err != nil || len(files) != 1 {
		t.Fatalf("broker %d: %v, %v", id, files, err)
	}
	b, err := os.ReadFile(files[0])
	if err != nil || len(b) < 24 {
		t.Fatalf("%s: %d bytes, %v", files[0], len(b), err)
	}
	return b[16:24]
}
