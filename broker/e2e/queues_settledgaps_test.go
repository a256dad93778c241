package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// Replicas get different gaps if their segments end at different entries. A backup from one must not be continued by
// another's ranges.
func TestBackupOfAQueueWithGaps(t *testing.T) {
	t.Parallel()
	old := startBackupCluster(t, 3)
	old.CreateTopic("jobs", 1, 3, "queue", "true", "segment.bytes", "65536", "retention.bytes", "65536")
	q := newClient(t, old.Cluster).Queue("jobs")
	var want []string
	for round := range 3 {
		want = append(want, fmt.Sprint("old ", round))
		holdMessage(t, old.Cluster, q, want[round])
		passMessages(t, old.Cluster, q, 13)
		old.backup()
		passMessages(t, old.Cluster, q, 13)
		old.until("the accepted messages are removed", func() bool { return len(old.contents("jobs")) < 16 })
		leader := old.Leader("jobs", 0)
		old.Stop(leader)
		old.Restart(leader)
	}
	last := old.backup()
	_, err := old.admin().VerifyBackup(t.Context(), last.ID)
	old.must(err)

	c := old.restore(1, last.ID)
	var got []string
	c.Eventually("the queue is restored", func() error {
		messages, err := newClient(t, c.Cluster).Queue("jobs").Browse(t.Context(), 100)
		got = nil
		for _, m := range messages {
			got = append(got, string(m.Value))
		}
		return err
	})
	if !slices.Equal(got, want) {
		t.Errorf("the restored queue has %.20q, want %q", got, want)
	}
	if records := c.contents("jobs"); len(records) > 26 {
		t.Errorf("the restored log has %d records", len(records))
	}
}

func TestSettledRecordsStayBelowTheirLevel(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.SettledGaps - 1}
		cfg.Compaction.Every = time.Millisecond
	}})
	c.CreateTopic("jobs", 1, 1, "queue", "true", "segment.bytes", "65536", "retention.bytes", "65536")
	q := newClient(t, c).Queue("jobs")
	holdMessage(t, c, q, "old")
	passMessages(t, c, q, 40)
	if n := len(c.ReadAll("jobs", 0)); n != 41 {
		t.Fatalf("%d records of 41 are left", n)
	}
	c.Stop(1)
	c.Restart(1, func(cfg *broker.Config) { cfg.Seams.Levels = feature.Supported() })
	c.Eventually("the accepted messages are removed", func() error {
		if n := len(c.ReadAll("jobs", 0)); n > 14 {
			return fmt.Errorf("%d records are left", n)
		}
		return nil
	})
}

// noJobsDirectory keeps a replica of the topic "jobs" from opening until it is allowed.
type noJobsDirectory struct {
	vfs.FS
	allowed atomic.Bool
}

func (d *noJobsDirectory) MkdirAll(dir string) error {
	if strings.HasPrefix(filepath.Base(dir), "jobs-") && !d.allowed.Load() {
		return errors.New("refused")
	}
	return d.FS.MkdirAll(dir)
}

// A new replica must learn from the leader's log that it has gaps: the topic is no queue, and is not compacted.
func TestNewReplicaOfAnotherTopicWithGaps(t *testing.T) {
	t.Parallel()
	c := startBackupCluster(t, 3)
	c.CreateTopic("jobs", 1, 1, "queue", "true", "segment.bytes", "65536", "retention.bytes", "65536")
	q := newClient(t, c.Cluster).Queue("jobs")
	holdMessage(t, c.Cluster, q, "old")
	passMessages(t, c.Cluster, q, 40)
	c.until("the accepted messages are removed", func() bool { return len(c.contents("jobs")) < 16 })
	for _, set := range []map[string]string{{"retention.bytes": "-1"}, {"queue": "false"}} {
		_, err := c.admin().AlterTopic(t.Context(), "jobs", set, nil)
		c.must(err)
	}
	source := c.Leader("jobs", 0)
	target := source%3 + 1
	disk := &noJobsDirectory{}
	c.Stop(target)
	c.Restart(target, func(cfg *broker.Config) { disk.FS, cfg.Seams.PartitionFS = cfg.Seams.PartitionFS, disk })
	c.until("the move begins", func() bool {
		return reassign(c.Cluster, target, "jobs", map[int32][]int32{0: {int32(source), int32(target)}})[0] == 0
	})
	c.until("the new replica cannot open", func() bool {
		return strings.Contains(problemsOf(c.Cluster, "jobs"), "refused")
	})
	c.Stop(source)
	disk.allowed.Store(true)
	c.until("the new replica waits for the leader", func() bool {
		return strings.Contains(problemsOf(c.Cluster, "jobs"), "segment files")
	})
	c.Restart(source)
	c.WaitReplicated("jobs", 0, min(source, target), max(source, target))
	c.EnsureSame("jobs", 0)

	want := c.contents("jobs")
	restored := c.restore(3, c.backup().ID)
	restored.WaitReplicated("jobs", 0, restored.ReplicasOf("jobs", 0)...)
	if got := restored.contents("jobs"); !slices.Equal(got, want) {
		t.Errorf("the restored topic has %.20q, want %.20q", got, want)
	}
}

// The old value of a key is unsettled, and the new one is settled beyond the retention. The key index comes later.
func TestOldMessageDoesNotBecomeTheLatestOfItsKey(t *testing.T) {
	t.Parallel()
	c := startBackupCluster(t, 1)
	c.CreateTopic("jobs", 1, 1, "queue", "true", "segment.bytes", "65536", "retention.bytes", "65536")
	cl := newClient(t, c.Cluster)
	q, key := cl.Queue("jobs"), []byte("price")
	for _, value := range []string{"old", "new"} {
		c.must(q.Send(t.Context(), &client.Record{Key: key, Value: []byte(value)}))
		messages, err := q.Receive(t.Context(), 1, time.Hour)
		c.must(err)
		if value == "new" {
			c.must(messages[0].Accept(t.Context()))
		}
		passMessages(t, c.Cluster, q, 30)
	}
	c.until("the settled records are removed", func() bool { return len(c.contents("jobs")) < 16 })
	_, err := c.admin().AlterTopic(t.Context(), "jobs", map[string]string{"key.index": "true"}, nil)
	c.must(err)
	latest, err := cl.Keys("jobs").Latest(t.Context(), key)
	if err != nil || latest == nil || string(latest.Value) != "new" {
		t.Errorf("the latest record is %+v: %v", latest, err)
	}
}
