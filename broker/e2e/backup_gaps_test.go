package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// createTiered makes the topic "t", and waits until it has uploaded its first records. It evicts nothing.
func (c *backupCluster) createTiered(replicas int32, records int) {
	c.t.Helper()
	c.CreateTopic("t", 1, replicas, "segment.bytes", "65536")
	c.fill("t", records)
	// An upload that overtakes its segment's checkpoint gives other bytes than a later export of the same segment.
	c.set("t", "remote.storage.enable", "true")
	c.until("the sealed segments are uploaded", func() bool {
		s, err := c.admin().DescribeStorage(c.t.Context())
		return err == nil && s.RemoteBytes >= int64(records-3)<<15 && s.BacklogBytes == 0
	})
}

// evict waits until the leader of "t" has removed the records below an offset from its disk.
func (c *backupCluster) evict(below record.Offset) {
	c.t.Helper()
	c.set("t", "local.retention.bytes", "0")
	c.until("the segments are evicted", func() bool {
		l, err := c.Broker(c.Leader("t", 0)).ListOffset(c.t.Context(), api.TopicPartition{Topic: "t"},
			api.Position{Kind: api.PositionEarliest})
		return err == nil && l.LocalStart >= below
	})
}

// loseObject deletes the first object or page of "t" whose name has a suffix, and returns its name.
func (c *backupCluster) loseObject(suffix string) string {
	c.t.Helper()
	m := c.Broker(c.Running()[0]).Metadata([]string{"t"})
	for _, name := range c.objects(objectstore.TopicPrefix(m.ClusterID, m.Topics[0].ID)) {
		if strings.HasSuffix(name, suffix) {
			c.must(c.store.Delete(c.t.Context(), name))
			return name
		}
	}
	c.t.Fatalf("no object ends with %q", suffix)
	return ""
}

func (c *backupCluster) wantGaps(gaps, want string) {
	c.t.Helper()
	if !strings.Contains(gaps, want) || (gaps == "") != (want == "") {
		c.t.Fatalf("the gaps are %q, want %q", gaps, want)
	}
}

func TestBackupNamesItsGap(t *testing.T) {
	t.Parallel()
	old, ctx := startBackupCluster(t, 1), t.Context()
	old.CreateTopic("plain", 1, 1)
	old.Produce("plain", 0, "kept")
	old.createTiered(1, 10)
	old.evict(4)
	lost := old.loseObject("0")

	b, err := old.admin().CreateBackup(ctx, client.BackupOptions{})
	old.must(err)
	old.wantGaps(b.Gaps, "t/0: offsets 0 to ")
	old.wantGaps(b.Gaps, lost)
	list, err := old.admin().ListBackups(ctx)
	old.must(err)
	old.wantGaps(list[0].Gaps, b.Gaps)
	verified, err := old.admin().VerifyBackup(ctx, b.ID)
	old.must(err)
	old.wantGaps(verified.Gaps, b.Gaps)
	for topic, gaps := range map[string]string{"t": b.Gaps, "plain": ""} {
		used, err := old.admin().RestoreTopicFrom(ctx, b.ID, topic, topic+"-copy")
		old.must(err)
		old.wantGaps(used.Gaps, gaps)
	}

	c := old.restore(1, b.ID)
	c.wantContents("plain", []string{"0 =kept"})
	c.wantGaps(c.backup().Gaps, "t/0: offsets 0 to ")
	tp := api.TopicPartition{Topic: "t"}
	c.Eventually("the evicted records after the gap are readable", func() error {
		got, err := c.Broker(1).Fetch(ctx,
			api.FetchRequest{Partitions: []api.FetchPartition{{TopicPartition: tp, Offset: 3}}, MaxWait: time.Second})
		if err != nil || got[0].Bytes == 0 {
			return fmt.Errorf("%+v, %v", got, err)
		}
		return nil
	})
	_, err = c.Broker(1).DeleteRecords(ctx, tp, 4)
	c.must(err)
	c.wantGaps(c.backup().Gaps, "")
}

func TestBackupNamesTheGapOfAPage(t *testing.T) {
	t.Parallel()
	c := startBackupCluster(t, 1)
	c.createTiered(1, 80)
	c.evict(75)
	lost := c.loseObject("1")
	c.wantGaps(c.backup().Gaps, lost)
	_, err := c.engine(1).Verify(t.Context(), backup.Latest)
	c.must(err)
}

// An older release would take a manifest with a gap for a complete one.
func TestBackupWithGapNeedsItsLevel(t *testing.T) {
	t.Parallel()
	c := &backupCluster{t: t, store: &stallingStore{Store: objectstore.NewMemory(1)}}
	c.Cluster = brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		onStore(c.store)(cfg)
		cfg.Seams.Levels = feature.Range{Oldest: feature.Supported().Oldest, Newest: feature.BackupGaps - 1}
	}})
	admin := newClient(t, c.Cluster).Admin()
	c.admin = func() *client.Admin { return admin }
	c.createTiered(1, 8)
	c.evict(4)
	lost := c.loseObject("0")
	_, err := c.engine(1).Create(t.Context(), backup.CreateOptions{})
	c.wantError(err, lost)
}

func TestBackupPutsBackALostObject(t *testing.T) {
	t.Parallel()
	for source, prepare := range map[string]func(*backupCluster){
		"the disk": func(c *backupCluster) { c.createTiered(1, 8) },
		"an earlier backup": func(c *backupCluster) {
			c.CreateTopic("t", 1, 1, "segment.bytes", "65536")
			c.fill("t", 8)
			c.backup()
			c.set("t", "remote.storage.enable", "true")
			c.evict(4)
		},
	} {
		t.Run(source, func(t *testing.T) {
			c := startBackupCluster(t, 1)
			prepare(c)
			lost := c.loseObject("0")
			c.wantGaps(c.backup().Gaps, "")
			_, err := c.store.Stat(t.Context(), lost)
			c.must(err)
			_, err = c.engine(1).Verify(t.Context(), backup.Latest)
			c.must(err)
		})
	}
}

// A new leader has the records of a lost object, but in other bytes.
func TestBackupUsesTheLocalCopyOfALostObject(t *testing.T) {
	t.Parallel()
	c, ctx := startBackupCluster(t, 3), t.Context()
	c.createTiered(3, 8)
	c.WaitReplicated("t", 0, 1, 2, 3)
	want, uploader := c.contents("t"), c.Leader("t", 0)
	c.loseObject("0")
	c.Stop(uploader)
	complete := c.backup()
	c.wantGaps(complete.Gaps, "")
	c.Restart(uploader)
	c.evict(4)
	// The backup may meet a leader that has not evicted yet, and the uploader then puts the object back.
	if gaps := c.backup().Gaps; gaps != "" {
		c.wantGaps(gaps, fmt.Sprintf("backup %s has these records", complete.ID))
	}

	c.must(c.engine(1).RestoreTopic(ctx, complete.ID, "t", "copy"))
	c.wantContents("copy", want)
	copied, err := c.admin().DescribeTopic(ctx, "copy")
	c.must(err)
	if !strings.Contains(fmt.Sprint(copied.Settings), "remote.log.copy.disable true") {
		t.Errorf("the copy may evict its only records: %v", copied.Settings)
	}
}
