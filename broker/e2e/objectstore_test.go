package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/client"
)

func onStore(store objectstore.Store) func(*broker.Config) {
	return func(cfg *broker.Config) {
		withMetrics(cfg)
		cfg.Seams.ObjectStore = store
		cfg.Seams.OwnerEvery, cfg.Seams.RetentionEvery = 100*time.Millisecond, 50*time.Millisecond
	}
}

func awaitWarning(c *brokertest.Cluster, text string) {
	c.Eventually("a warning with "+text, func() error {
		ctx, cancel := c.Context()
		defer cancel()
		status, err := c.Broker(1).Status(ctx)
		if !strings.Contains(fmt.Sprint(status.Warnings), text) {
			return fmt.Errorf("%v, %v", status.Warnings, err)
		}
		return nil
	})
}

// versionedBucket keeps old versions, and has no lifecycle rule.
type versionedBucket struct{ objectstore.Store }

func (versionedBucket) Versioning(context.Context) (objectstore.Versioning, error) {
	return objectstore.Versioning{Known: true, Versions: true}, nil
}

func TestObjectStoreFromOutageToDeletion(t *testing.T) {
	t.Parallel()
	store, ctx := objectstore.NewMemory(1), t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store.SetDown(true)
	c := brokertest.Start(t, brokertest.Options{Tune: onStore(versionedBucket{store})})
	admin := newClient(t, c).Admin()
	awaitSizes := func(what string, ok func(client.TierSizes) bool) {
		c.Eventually(what, func() error {
			if s, err := admin.DescribeStorage(ctx); !ok(s.TierSizes) {
				return fmt.Errorf("%+v, %v", s, err)
			}
			return nil
		})
	}
	c.CreateTopic("t", 1, 3, "remote.storage.enable", "true", "segment.bytes", "65536", "local.retention.bytes", "65536")
	for range 12 {
		c.Produce("t", 0, strings.Repeat("x", 50_000))
	}
	awaitWarning(c, "injected")
	awaitSizes("a backlog", func(s client.TierSizes) bool { return s.BacklogBytes > 400_000 })

	c.Stop(3)
	c.Restart(3, onStore(nil))
	awaitWarning(c, "broker 3: object store: the cluster's owner object is missing")
	store.SetDown(false)
	if _, err := c.Broker(3).TakeOwnership(ctx, struct{}{}); err == nil {
		t.Error("a broker without a store took ownership")
	}
	c.Stop(3)
	c.Restart(3, onStore(store))
	awaitSizes("eviction", func(s client.TierSizes) bool { return s.RemoteBytes > 2*s.LocalBytes && s.BacklogBytes == 0 })
	b, err := admin.CreateBackup(ctx, client.BackupOptions{})
	check(err)
	awaitWarning(c, "the bucket keeps old versions")
	c.Eventually("the console warns", func() error { return pageHas(c, "/", "the bucket keeps old versions") })
	for path, want := range map[string]string{"/": "last backup", "/topics": "B remote", "/topic?name=t": "</b> remote"} {
		c.Eventually("the console shows "+want, func() error { return pageHas(c, path, want) })
	}

	m := c.Broker(1).Metadata([]string{"t"})
	owner, prefix := objectstore.OwnerName(m.ClusterID), objectstore.TopicPrefix(m.ClusterID, m.Topics[0].ID)
	c.Eventually("a foreign token", func() error {
		_, version, _ := store.Load(ctx, owner)
		return store.Replace(ctx, owner, []byte("99 FOREIGN 1"), version)
	})
	awaitWarning(c, "broker 1: object store: fenced")
	check(pageHas(c, "/metrics", "flotilla_object_store_fenced 1"))
	c.Eventually("ownership", func() error { return admin.TakeOwnership(ctx) })

	awaitEmpty := func(prefix string) {
		c.Eventually(prefix+" is empty", func() error {
			for info := range store.List(ctx, prefix) {
				return fmt.Errorf("%s is left", info.Name)
			}
			return nil
		})
	}
	check(store.Replace(ctx, prefix+"9/orphan", nil, ""))
	check(admin.DeleteTopic(ctx, "t"))
	awaitEmpty(prefix + "9/")
	_, err = admin.VerifyBackup(ctx, b.ID)
	check(err)
	check(admin.DeleteBackup(ctx, b.ID))
	awaitEmpty(prefix)
}

func pageHas(c *brokertest.Cluster, path, want string) error {
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := web.Get("http://" + c.Broker(1).MetricsAddr() + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if !strings.Contains(string(page), want) {
		return fmt.Errorf("%s lacks %q: %s", path, want, resp.Status)
	}
	return err
}

func TestBackupScheduleSurvivesTheController(t *testing.T) {
	t.Parallel()
	tune := onStore(objectstore.NewMemory(1))
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		tune(cfg)
		cfg.BackupSchedule = broker.BackupSchedule{Every: time.Second, Retention: time.Millisecond}
	}})
	c.CreateTopic("t", 1, 3)
	c.Produce("t", 0, "x")
	admin := newClient(t, c).Admin()
	awaitOnlyNewBackup := func() {
		since := time.Now()
		c.Eventually("a new backup has replaced the others", func() error {
			list, err := admin.ListBackups(t.Context())
			if len(list) != 1 || !list[0].Scheduled || list[0].Time.Before(since) {
				return fmt.Errorf("%+v, %v", list, err)
			}
			return nil
		})
	}
	awaitOnlyNewBackup()
	c.Crash(c.Broker(1).Metadata(nil).Controller)
	awaitOnlyNewBackup()
}
