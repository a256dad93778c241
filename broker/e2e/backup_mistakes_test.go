package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/client"
)

// awaitProblem waits until the status has a problem with a text, or has none if the text is empty.
func (c *backupCluster) awaitProblem(text string) {
	c.t.Helper()
	c.Eventually("the problem "+text, func() error {
		s, err := c.Broker(1).Status(c.t.Context())
		if err != nil || !strings.Contains(fmt.Sprint(s.Problems), text) || text == "" && len(s.Problems) > 0 {
			return fmt.Errorf("%v, %v", s.Problems, err)
		}
		return nil
	})
}

func TestWrongStoreFailsTheCheckAndIsNotTaken(t *testing.T) {
	t.Parallel()
	c, ctx := startBackupCluster(t, 1), t.Context()
	c.createTiered(1, 8)
	c.backup()
	restartWith := func(store objectstore.Store, problem string) {
		t.Helper()
		c.Stop(1)
		c.Restart(1, func(cfg *broker.Config) { cfg.Seams.ObjectStore = store })
		if s, _ := c.Broker(1).Status(ctx); problem != "" && len(s.Problems) == 0 {
			t.Errorf("the check passes right after the start, before %q", problem)
		}
		c.awaitProblem(problem)
	}
	empty, down := objectstore.NewMemory(1), objectstore.NewMemory(1)
	down.SetDown(true)
	restartWith(down, "injected")
	restartWith(empty, "owner object is missing")
	c.wantError(c.admin().TakeOwnership(ctx), "--force")
	if _, err := empty.Stat(ctx, objectstore.OwnerName(c.Broker(1).Metadata(nil).ClusterID)); err == nil {
		t.Error("the refused command has written an owner object")
	}
	c.Stop(1)
	c.Restart(1, func(cfg *broker.Config) { cfg.Seams.ObjectStore = nil })
	c.awaitProblem("no object store")
	restartWith(c.store, "")
	restartWith(empty, "owner object is missing")
	c.must(c.admin().ForceOwnership(ctx))
	c.awaitProblem("")
}

func TestCopiedDataDirectoryWaitsForTheOperator(t *testing.T) {
	t.Parallel()
	c, ctx := startBackupCluster(t, 1), t.Context()
	c.CreateTopic("t", 1, 1)
	b := c.backup()
	restartIn := func(dir string) { c.Restart(1, func(cfg *broker.Config) { cfg.DataDir = dir }) }
	copied, renamed := filepath.Join(t.TempDir(), "copied"), filepath.Join(t.TempDir(), "renamed")
	c.Stop(1)
	c.must(os.CopyFS(copied, os.DirFS(c.Node(1).Dir)))
	restartIn(copied)
	c.wantError(c.admin().DeleteBackup(ctx, b.ID), "is a copy")
	c.awaitProblem("is a copy")
	c.must(c.admin().TakeOwnership(ctx))
	c.awaitProblem("")

	c.Stop(1)
	c.must(os.Rename(copied, renamed))
	restartIn(renamed)
	c.Eventually("deletions resume", func() error { return c.admin().DeleteBackup(ctx, b.ID) })
	c.Stop(1) // before its directory is removed
}

func TestLatestIsThisClustersBackup(t *testing.T) {
	t.Parallel()
	production, ctx := startBackupCluster(t, 1), t.Context()
	staging := startOnStore(t, 1, production.store, "")
	for value, c := range map[string]*backupCluster{"production": production, "staging": staging} {
		c.CreateTopic("t", 1, 1)
		c.Produce("t", 0, value)
	}
	own := production.backup()
	staging.wantError(staging.admin().RestoreTopic(ctx, backup.Latest, "t", "copy"), "has taken none")
	other := staging.backup()
	wantLatest := func(c *backupCluster, id string, want backup.Info, value string) {
		t.Helper()
		verified, err := c.admin().VerifyBackup(ctx, id)
		c.must(err)
		used, err := c.admin().RestoreTopicFrom(ctx, id, "t", value)
		c.must(err)
		if verified.ID != want.ID || used.ID != want.ID || used.ClusterID != want.ClusterID {
			t.Errorf("%s: verified %+v and restored %+v, want %+v", id, verified, used, want)
		}
		c.wantContents(value, []string{"0 =" + value})
	}
	wantLatest(production, backup.Latest, own, "production")
	wantLatest(production, backup.Latest+":"+other.ClusterID, other, "staging")
	production.wantError(production.admin().DeleteBackup(ctx, backup.Latest+":"+own.ClusterID), "give its ID")
	_, err := backup.Verify(ctx, production.store, backup.Latest)
	production.wantError(err, own.ID+" of cluster "+own.ClusterID)

	production.backup() // it is not part of the history of a cluster that begins from the one before
	production.Crash(1)
	production.must(os.RemoveAll(production.Node(1).Dir))
	production.LaunchWith(1, func(cfg *broker.Config) { cfg.RestoreFrom = backup.Latest })
	select {
	case err := <-production.Broker(1).Failed():
		production.wantError(err, "several clusters")
	case <-production.Broker(1).Ready():
		t.Fatal("the broker has chosen a cluster")
	}
	wantLatest(production.restore(1, own.ID), backup.Latest, own, "production")
}

func TestBackupOutlivesItsCoordinator(t *testing.T) {
	t.Parallel()
	c, ctx := startBackupCluster(t, 3), t.Context()
	c.CreateTopic("t", 1, 3)
	lock := c.backup().ClusterID + "/backup/lock"
	c.Produce("t", 0, "x")
	admin, resume, done := c.admin(), c.store.stallUploads(), make(chan error, 1)
	go func() {
		_, err := admin.CreateBackup(ctx, client.BackupOptions{})
		done <- err
	}()
	c.until("the upload begins", c.store.stalled.Load)
	held, _, err := c.store.Load(ctx, lock)
	c.must(err)
	var holder struct{ Broker api.BrokerID }
	c.must(json.Unmarshal(held, &holder))
	c.Crash(holder.Broker)
	resume()
	c.must(<-done)
	if list, err := backup.List(ctx, c.store); err != nil || len(list) != 2 {
		t.Errorf("%+v, %v", list, err)
	}
}

func TestCompactionOfUploadedRecordsIsRefused(t *testing.T) {
	t.Parallel()
	c, ctx := startBackupCluster(t, 1), t.Context()
	c.createTiered(1, 8)
	c.set("t", "remote.storage.enable", "false")
	compact := func() error {
		_, err := c.admin().AlterTopic(ctx, "t", map[string]string{"cleanup.policy": "compact"}, nil)
		return err
	}
	c.wantError(compact(), "has records in the object store")

	byDefault := api.AlterBrokerRequest{Broker: api.NoBroker, Set: map[string]string{"log.cleanup.policy": "compact"}}
	c.must(c.Broker(1).AlterBroker(ctx, byDefault))
	awaitWarning(c.Cluster, "t/0 is not compacted")
	byDefault.Set["log.cleanup.policy"] = "delete"
	c.must(c.Broker(1).AlterBroker(ctx, byDefault))

	_, err := c.Broker(1).DeleteRecords(ctx, api.TopicPartition{Topic: "t"}, 8)
	c.must(err)
	c.Eventually("compaction is allowed", compact)
}
