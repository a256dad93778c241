package e2e

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

func TestBackupsAreIncrementalAndDeletable(t *testing.T) {
	t.Parallel()
	c := startBackupCluster(t, 3)
	c.CreateTopic("t", 1, 3)
	c.fill("t", 40)
	first, leader := c.backup(), c.Leader("t", 0)
	c.fill("t", 1)
	finish := c.stalledBackup(leader) // leaves its lock, and perhaps objects
	c.Crash(leader)
	c.wantError(finish(), "the backup failed")
	second := c.backup()
	if first.UploadedBytes < 40<<15 || second.UploadedBytes > 2<<15 || second.Bytes < 41<<15 {
		t.Errorf("another leader has uploaded too much or too little: %+v, then %+v", first, second)
	}
	c.Restart(leader)
	e, want := c.engine(1), c.contents("t")
	c.must(e.Delete(t.Context(), first.ID))
	c.wantError(e.Delete(t.Context(), first.ID), "no such backup")
	if list, err := e.List(t.Context()); err != nil || len(list) != 1 || list[0].ID != second.ID {
		t.Fatalf("%+v, %v", list, err)
	}
	c.wantError(e.RestoreTopic(t.Context(), second.ID, "t", "t"), "already exists")
	c.wantError(e.RestoreTopic(t.Context(), second.ID, "t", "a/b"), "topic name")
	c.wantError(e.RestoreTopic(t.Context(), second.ID, "none", "copy"), "has no topic")
	c.until("the topic is restored", func() bool { return e.RestoreTopic(t.Context(), second.ID, "t", "copy") == nil })
	c.Eventually("the backup is deleted", func() error { return e.Delete(t.Context(), second.ID) })
	if left := c.objects(first.ClusterID + "/backup/data/"); left != nil {
		t.Errorf("left in the store: %v", left)
	}
	c.wantContents("copy", want)

	c.Crash(2) // its new replica replays the old configurations
	c.must(os.RemoveAll(c.Node(2).Dir))
	c.Restart(2)
	c.WaitReplicated("copy", 0, 1, 2, 3)
	c.EnsureSame("copy", 0)
}

// A producer's sequence numbers begin at 0 in the restored topic, and must not be taken for retries.
func TestRestoredTopicAbortsTransactionsAndForgetsProducers(t *testing.T) {
	t.Parallel()
	c := startBackupCluster(t, 1)
	c.CreateTopic("t", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	plain, open := kafkaClient(t, c.Cluster), kafkaClient(t, c.Cluster, kgo.TransactionalID("open"))
	c.must(open.BeginTransaction())
	c.must(open.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("uncommitted")}).FirstErr())
	c.must(plain.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("before")}).FirstErr())
	c.must(c.engine(1).RestoreTopic(ctx, c.backup().ID, "t", "copy"))
	c.must(open.EndTransaction(ctx, kgo.TryCommit))
	c.must(plain.ProduceSync(ctx, &kgo.Record{Topic: "copy", Value: []byte("after")}).FirstErr())
	reader := kafkaClient(t, c.Cluster, kgo.ConsumeTopics("copy"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for _, want := range []string{"before", "after"} {
		if got := reader.PollRecords(ctx, 1).Records(); len(got) != 1 || string(got[0].Value) != want {
			t.Fatalf("got %v, want %q", got, want)
		}
	}
}

func TestBackupDuringCompactionAndRetention(t *testing.T) {
	t.Parallel()
	old := startBackupCluster(t, 1)
	old.CreateTopic("table", 1, 1, "cleanup.policy", "compact", "segment.bytes", "65536", "delete.retention.ms", "0",
		"min.cleanable.dirty.ratio", "0.01")
	old.CreateTopic("log", 1, 1, "segment.bytes", "1200000")
	producer := kafkaClient(t, old.Cluster, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	table := map[string]string{}
	put := func(key string, value []byte) {
		old.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "table", Key: []byte(key), Value: value}).FirstErr())
		table[key] = strings.TrimSpace(string(value))
	}
	round := 0
	churn := func() { round++; put(fmt.Sprint(round%5), fmt.Appendf(nil, "%-30000d", round)) }
	put("deleted", []byte("old"))
	old.backup()
	put("deleted", nil)
	delete(table, "deleted")
	old.until("the tombstone is gone", func() bool {
		churn()
		return !strings.Contains(fmt.Sprint(old.contents("table")), "deleted")
	})
	old.fill("log", 80)
	wantTable, wantLog := maps.Clone(table), old.contents("log")

	finish := old.stalledBackup(1)
	old.set("log", "retention.ms", "1")
	old.until("retention has passed the cut", func() bool { churn(); return old.replica(1, "log").LogStart == 80 })
	old.must(finish())
	infos, err := old.engine(1).List(t.Context())
	old.must(err)
	old.until("compaction goes on", func() bool { churn(); return len(old.contents("table")) < 10 })
	old.must(old.engine(1).RestoreTopic(t.Context(), old.backup().ID, "log", "empty"))
	if at := old.Produce("empty", 0, "next"); at != 80 {
		t.Errorf("the emptied log goes on at offset %d", at)
	}

	c := old.restore(1, infos[1].ID)
	c.wantContents("log", wantLog)
	clear(table)
	for _, r := range c.ReadAll("table", 0) {
		table[string(r.GetKey())] = strings.TrimSpace(string(r.GetValue()))
	}
	if !maps.Equal(table, wantTable) {
		t.Errorf("the table is %v, want %v", table, wantTable)
	}
}

func TestRestoreKeepsQueuesAndPausesExpiry(t *testing.T) {
	t.Parallel()
	old := startBackupCluster(t, 1)
	old.CreateTopic("jobs", 1, 1, "queue", "true")
	old.CreateTopic("log", 1, 1)
	old.Produce("log", 0, "kept")
	old.Produce("jobs", 0, "done", "locked")
	held := receive(t, old.Cluster, 1, 2, brokertest.Patience, time.Hour)
	settle(t, old.Cluster, 1, held[:1], api.Settlement{Verb: api.SettleAccept})
	sent := time.Now()
	old.Produce("jobs", 0, "waiting", "expires")
	info := old.backup()

	c := old.restore(1, info.ID)
	ttl := info.Time.Sub(sent) + 10*time.Millisecond // ends just after the cut
	c.set("jobs", "queue.expire.ms", fmt.Sprint(ttl.Milliseconds()))
	c.set("log", "retention.ms", "1")
	c.Stop(1)
	c.Restart(1) // with RestoreFrom
	c.CreateTopic("new", 1, 1, "retention.ms", "1")
	c.Produce("new", 0, "goes")
	c.until("retention runs", func() bool { return c.replica(1, "new").LogStart == 1 && time.Since(sent) > 2*ttl })
	c.wantContents("log", []string{"0 =kept"})
	got := receive(t, c.Cluster, 1, 1, brokertest.Patience, time.Hour)
	if len(got) != 1 || string(got[0].Value) != "waiting" {
		t.Fatalf("received %+v", got)
	}
	settle(t, c.Cluster, 1, append(got, held[1]), api.Settlement{Verb: api.SettleAccept})
	c.must(c.engine(1).ResumeRetention(t.Context(), ""))
	c.until("retention resumes", func() bool { return c.replica(1, "log").LogStart == 1 })
	if got := receive(t, c.Cluster, 1, 1, 0, 0); len(got) != 0 {
		t.Errorf("received %q after its expiry", got[0].Value)
	}
}

func TestBackupLosesNoDeadLetter(t *testing.T) {
	t.Parallel()
	c := startBackupCluster(t, 2)
	c.CreateTopic("dead", 1, 1, "queue", "true")
	c.CreateTopic("jobs", 1, 1, "queue", "true", "queue.dead.letter.topic", "dead")
	b, jobs := c.Broker(1), api.QueueRef{Queue: "jobs"}
	var moved atomic.Int64
	stop := c.repeat(func(ctx context.Context) {
		_, _ = c.TryProduce(ctx, "jobs", 0, slices.Repeat([]string{"job"}, 20)...)
		got, _ := b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: jobs, Max: 20, Lock: time.Hour})
		for _, m := range got {
			_, _ = b.SettleMessages(ctx, jobs, []api.Settlement{{Token: m.Token, Verb: api.SettleReject}})
			moved.Add(1)
		}
	})
	c.until("messages move", func() bool { return moved.Load() > 0 })
	infos := []backup.Info{c.backup(), c.backup(), c.backup()}
	stop()
	for _, info := range infos {
		for _, topic := range []string{"jobs", "dead"} {
			c.must(c.engine(1).RestoreTopic(t.Context(), info.ID, topic, topic+info.ID))
		}
		left, err := b.BrowseMessages(t.Context(),
			api.BrowseRequest{QueueRef: api.QueueRef{Queue: "jobs" + info.ID}, Partition: -1, Max: 100})
		c.must(err)
		if sent, dead := len(c.contents("jobs"+info.ID)), len(c.contents("dead"+info.ID)); dead+len(left) < sent {
			t.Errorf("of %d messages, %d are dead letters and %d are in the queue", sent, dead, len(left))
		}
	}
}

func TestRestoreTieredTopicTwice(t *testing.T) {
	t.Parallel()
	old := startBackupCluster(t, 1)
	old.CreateTopic("t", 1, 1, "remote.storage.enable", "true", "segment.bytes", "65536",
		"local.retention.bytes", "200000")
	old.fill("t", 150) // enough objects for a page of the catalog
	var info backup.Info
	old.until("a backup shares its objects with tiered storage", func() bool {
		var err error
		info, err = old.engine(1).Create(t.Context(), backup.CreateOptions{Full: true})
		return err == nil && info.UploadedBytes < 4<<15
	})
	want := old.contents("t")
	old.must(old.admin().DeleteTopic(t.Context(), "t")) // the backup outlives it
	old.must(old.engine(1).RestoreTopic(t.Context(), info.ID, "t", "t"))
	old.wantContents("t", want)

	finish := old.store.stallUploads()
	c := old.restore(3, info.ID)
	before := c.objects(info.ClusterID + "/")
	c.wantContents("t", want) // from the old prefix
	finish()
	c.fill("t", 5)
	want = c.contents("t")
	next := c.backup() // waits for the copy
	c.wantError(c.engine(1).Delete(t.Context(), info.ID), "deletes only its own")
	if next.ClusterID == info.ClusterID || !slices.Equal(before, c.objects(info.ClusterID+"/")) {
		t.Fatalf("cluster %s has changed the objects of %s", next.ClusterID, info.ClusterID)
	}
	for _, name := range before {
		c.must(c.store.Delete(t.Context(), name))
	}
	c.restore(1, backup.Latest+":"+next.ClusterID).wantContents("t", want)
}

func TestRestoreSecuredCluster(t *testing.T) {
	t.Parallel()
	store := objectstore.NewMemory(1)
	c := catalogClient{startSecuredBroker(t, func(cfg *broker.Config) { cfg.Seams.ObjectStore = store })}
	c.grant(api.ResourceTopic, api.ResourceCluster)
	c.must(c.write(catalog.Topic("orders"), topicBookmarks.Put("a", bookmark{Page: 1})))
	c.must(c.write(catalog.Cluster(), clusterBookmarks.Put("a", bookmark{Page: 2})))
	_, err := inspect.Of(c.Broker(1)).Backups.Create(t.Context(), backup.CreateOptions{})
	c.must(err)
	c.Crash(1)
	c.must(os.RemoveAll(c.Node(1).Dir))
	c.Restart(1, func(cfg *broker.Config) { cfg.RestoreFrom = backup.Latest })

	c.wantPage(catalog.Cluster(), clusterBookmarks, 2)
	c.must(inspect.Of(c.Broker(1)).Backups.RestoreTopic(t.Context(), backup.Latest, "orders", "copy"))
	c.wantPage(catalog.Topic("copy"), topicBookmarks, 1)
	c.wantCode(c.write(catalog.Group("g")), api.CodeGroupNotAuthorized)
	for password, valid := range map[string]bool{adaPassword: true, "wrong": false} {
		_, err := pb.NewLogClient(c.dial(c.Broker(1).GRPCAddr(), password)).Read(t.Context(), &pb.ReadRequest{Topic: "copy"})
		if valid != (err == nil) {
			t.Errorf("reading with the password %q: %v", password, err)
		}
	}
}

func TestCorruptBackupIsRefused(t *testing.T) {
	t.Parallel()
	c := startBackupCluster(t, 1)
	c.CreateTopic("t", 1, 1)
	c.fill("t", 40)
	ctx, want, info := t.Context(), c.contents("t"), c.backup()
	replace := func(name string, data []byte) {
		c.must(c.store.Delete(ctx, name))
		if data != nil {
			c.must(c.store.Create(ctx, name, bytes.NewReader(data), int64(len(data))))
		}
	}
	refusesStart := func(id, text string) {
		t.Helper()
		c.LaunchWith(1, func(cfg *broker.Config) { cfg.RestoreFrom = id })
		select {
		case err := <-c.Broker(1).Failed():
			c.wantError(err, text)
		case <-c.Broker(1).Ready():
			t.Fatal("the broker serves")
		}
		c.Crash(1)
	}
	objects := c.objects(info.ClusterID + "/backup/data/")
	for _, name := range append(c.objects("backups/"), objects...) {
		good, _, err := c.store.Load(ctx, name)
		c.must(err)
		flipped := slices.Clone(good)
		flipped[len(good)/2] ^= 1
		for _, bad := range [][]byte{flipped, good[:len(good)-1], {}} {
			replace(name, bad)
			_, err := backup.Verify(ctx, c.store, backup.Latest)
			c.wantError(err, name)
			c.wantError(c.engine(1).RestoreTopic(ctx, info.ID, "t", "copy"), name)
		}
		replace(name, good)
	}
	c.Stop(1)
	refusesStart(info.ID, "did not begin from a backup")
	c.must(os.RemoveAll(c.Node(1).Dir))
	good, _, err := c.store.Load(ctx, objects[0])
	c.must(err)
	replace(objects[0], nil)
	refusesStart(info.ID, objects[0])
	refusesStart("../typo", "no such backup")
	refusesStart("", "is to begin from a backup")
	replace(objects[0], good)
	c.Restart(1, func(cfg *broker.Config) { cfg.RestoreFrom = info.ID })
	c.wantContents("t", want)
}

// TestRestoreStoredBackup pins the format. The backup has an open transaction, and ranges from two uploads.
func TestRestoreStoredBackup(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../internal/storage/backup/testdata/level9")); err != nil {
		t.Fatal(err)
	}
	c := startOnStore(t, 1, &stallingStore{Store: objectstore.NewDir(dir)}, backup.Latest)
	c.Produce("t", 0, "after the marker")
	c.wantContents("t", []string{"0 =first", "1 =second", "2 =open", "4 =after the marker"})
	tp := client.TopicPartition{Topic: "t"}
	if offsets, err := c.admin().FetchOffsets(t.Context(), "g", tp); err != nil || offsets[tp].Offset != 1 {
		t.Errorf("%v, %v", offsets, err)
	}
}

// A broker that is declared dead during a backup must not write a manifest, since its objects are removed.
func TestBackupThatLostItsLockFails(t *testing.T) {
	t.Parallel()
	c := startBackupCluster(t, 1)
	c.CreateTopic("t", 1, 1)
	ctx, e, first := t.Context(), c.engine(1), c.backup()
	finish := c.stalledBackup(1)
	if named, err := e.Referenced(ctx); err != nil || !named("any") {
		t.Fatalf("a running backup does not protect all objects: %v", err)
	}
	lock := first.ClusterID + "/backup/lock"
	held, version, err := c.store.Load(ctx, lock)
	c.must(err)
	c.must(c.store.Replace(ctx, lock, bytes.Replace(held, []byte(`"broker":1`), []byte(`"broker":9`), 1), version))
	if named, err := e.Referenced(ctx); err != nil || named("any") {
		t.Fatalf("the backup of a dead broker protects all objects: %v", err)
	}
	c.wantError(finish(), "cancelled the operation")
	if info, err := e.Verify(ctx, backup.Latest); err != nil || info.ID != first.ID {
		t.Errorf("%+v, %v", info, err)
	}
}

func TestRestoreExchangesAndBindings(t *testing.T) {
	t.Parallel()
	open := func(c *backupCluster) *amqp.Channel {
		conn, err := amqp.Dial(c.AMQPURL(1))
		c.must(err)
		t.Cleanup(func() { _ = conn.Close() })
		ch, err := conn.Channel()
		c.must(err)
		c.must(ch.Confirm(false))
		return ch
	}
	publish := func(ch *amqp.Channel, body string) {
		confirm, err := ch.PublishWithDeferredConfirm("events", "a.b", false, false,
			amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
		if err != nil || !confirm.Wait() {
			t.Fatalf("publishing %q: %v", body, err)
		}
	}
	old := startBackupCluster(t, 2)
	ch := open(old)
	old.must(ch.ExchangeDeclare("events", "topic", true, false, false, false, nil))
	_, err := ch.QueueDeclare("work", true, false, false, false, nil)
	old.must(err)
	old.must(ch.QueueBind("work", "a.*", "events", false, nil))
	publish(ch, "before")
	ch = open(old.restore(1, old.backup().ID))
	publish(ch, "after")
	for _, want := range []string{"before", "after"} {
		if got, _, err := ch.Get("work", true); err != nil || string(got.Body) != want {
			t.Fatalf("got %q, %v; want %q", got.Body, err, want)
		}
	}
}
