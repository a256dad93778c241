package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/partition"
)

// stallingStore lets a test act in the middle of an upload.
type stallingStore struct {
	objectstore.Store
	resume  atomic.Pointer[chan struct{}]
	stalled atomic.Bool
}

// stallUploads holds all new objects but manifests until finish.
func (s *stallingStore) stallUploads() (finish func()) {
	resume := make(chan struct{})
	s.resume.Store(&resume)
	s.stalled.Store(false)
	return func() { s.resume.Store(nil); close(resume) }
}

func (s *stallingStore) Create(ctx context.Context, name string, body io.Reader, size int64) error {
	if resume := s.resume.Load(); resume != nil && !strings.HasPrefix(name, "backups/") {
		s.stalled.Store(true)
		select {
		case <-*resume:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return s.Store.Create(ctx, name, body, size)
}

// backupCluster has an object store, and applies retention and compaction all the time.
type backupCluster struct {
	*brokertest.Cluster
	t      *testing.T
	store  *stallingStore
	admin  func() *client.Admin
	audits map[string]int // see audit
}

func startBackupCluster(t *testing.T, brokers int) *backupCluster {
	t.Helper()
	return startOnStore(t, brokers, &stallingStore{Store: objectstore.NewMemory(1)}, "")
}

func startOnStore(t *testing.T, brokers int, store *stallingStore, restoreFrom string) *backupCluster {
	t.Helper()
	c := &backupCluster{t: t, store: store, audits: map[string]int{}}
	c.Cluster = brokertest.Start(t, brokertest.Options{Brokers: brokers, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.Seams.ObjectStore, cfg.RestoreFrom, cfg.Seams.OwnerEvery = store, restoreFrom, 300*time.Millisecond
		cfg.Seams.RetentionEvery, cfg.Compaction.Every = 50*time.Millisecond, 50*time.Millisecond
		cfg.CompareEvery = 200 * time.Millisecond
	}})
	c.admin = sync.OnceValue(func() *client.Admin { return newClient(t, c.Cluster).Admin() })
	return c
}

// restore kills all brokers, and begins another cluster from a backup.
func (c *backupCluster) restore(brokers int, id string) *backupCluster {
	c.t.Helper()
	for _, id := range c.Running() {
		c.Crash(id)
	}
	return startOnStore(c.t, brokers, c.store, id)
}

func (c *backupCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *backupCluster) wantError(err error, text string) {
	c.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		c.t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func (c *backupCluster) until(what string, ok func() bool) {
	c.t.Helper()
	c.Eventually(what, func() error {
		if !ok() {
			return errors.New("not yet")
		}
		return nil
	})
}

// repeat calls f in the background until stop.
func (c *backupCluster) repeat(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for wake.Pause(ctx, time.Millisecond) {
			f(ctx)
		}
	})
	stop = func() { cancel(); wg.Wait() }
	c.t.Cleanup(stop)
	return stop
}

func (c *backupCluster) engine(id api.BrokerID) *backup.Engine {
	return inspect.Of(c.Broker(id)).Backups
}

func (c *backupCluster) backup() backup.Info {
	c.t.Helper()
	info, err := c.engine(c.Running()[0]).Create(c.t.Context(), backup.CreateOptions{})
	c.must(err)
	return info
}

// stalledBackup begins a backup on a broker, and returns when it has its cut.
func (c *backupCluster) stalledBackup(id api.BrokerID) (finish func() error) {
	c.t.Helper()
	resume, done, engine := c.store.stallUploads(), make(chan error, 1), c.engine(id)
	go func() {
		_, err := engine.Create(c.t.Context(), backup.CreateOptions{})
		done <- err
	}()
	c.until("the upload begins", c.store.stalled.Load)
	return func() error { resume(); return <-done }
}

func (c *backupCluster) objects(prefix string) (names []string) {
	c.t.Helper()
	for o, err := range c.store.List(c.t.Context(), prefix) {
		c.must(err)
		names = append(names, o.Name)
	}
	return names
}

// fill appends records of 32 KiB to partition 0.
func (c *backupCluster) fill(topic string, records int) {
	c.t.Helper()
	for i := range records {
		c.Produce(topic, 0, fmt.Sprintf("%-32768d", i))
	}
}

// contents describes the records of partition 0.
func (c *backupCluster) contents(topic string) (out []string) {
	c.t.Helper()
	for _, r := range c.ReadAll(topic, 0) {
		out = append(out, fmt.Sprintf("%d %s=%s", r.GetOffset(), r.GetKey(), strings.TrimSpace(string(r.GetValue()))))
	}
	return out
}

func (c *backupCluster) wantContents(topic string, want []string) {
	c.t.Helper()
	if got := c.contents(topic); !slices.Equal(got, want) {
		c.t.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

func (c *backupCluster) replica(id api.BrokerID, topic string) partition.Status {
	s, _ := c.Broker(id).LocalReplica(api.TopicPartition{Topic: topic})
	return s
}

func (c *backupCluster) set(topic, key, value string) {
	c.t.Helper()
	_, err := c.Broker(1).AlterTopic(c.t.Context(), api.AlterTopicRequest{Name: topic, Set: map[string]string{key: value}})
	c.must(err)
}
