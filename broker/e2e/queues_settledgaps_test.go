package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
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
