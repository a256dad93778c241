package e2e

import (
	"os"
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// With flush=os, a power failure can take entries that a backup already has. Others then get their indexes.
func TestBackupAfterLogWasRolledBack(t *testing.T) {
	t.Parallel()
	c := startBackupCluster(t, 1)
	c.CreateTopic("t", 1, 1, "flush", "os")
	c.Produce("t", 0, "kept")
	c.Stop(1)
	logs, saved := filepath.Join(c.Node(1).Dir, "partitions"), t.TempDir()
	c.must(os.CopyFS(saved, os.DirFS(logs)))
	c.Restart(1)
	c.Produce("t", 0, "lost")
	c.backup()
	c.Stop(1)
	c.must(os.RemoveAll(logs))
	c.must(os.CopyFS(logs, os.DirFS(saved)))
	c.Restart(1)
	c.Produce("t", 0, "new")
	c.Produce("t", 0, "newer")
	want := []string{"0 =kept", "1 =new", "2 =newer"}
	c.wantContents("t", want)
	ctx, cancel := c.Context()
	defer cancel()
	c.must(c.engine(1).RestoreTopic(ctx, c.backup().ID, "t", "copy"))
	c.wantContents("copy", want)
}

func TestBackupFailsWithoutTieredObject(t *testing.T) {
	t.Parallel()
	c := startBackupCluster(t, 1)
	c.CreateTopic("t", 1, 1, "remote.storage.enable", "true", "segment.bytes", "65536")
	c.fill("t", 8)
	ctx := t.Context()
	topic, err := c.Broker(1).DescribeTopic(ctx, "t")
	c.must(err)
	prefix := objectstore.TopicPrefix(c.backup().ClusterID, topic.ID)
	c.until("the catalog has an object", func() bool { return len(c.objects(prefix)) > 1 })
	lost := c.objects(prefix)[0]
	c.must(c.store.Delete(ctx, lost))
	_, err = c.engine(1).Create(ctx, backup.CreateOptions{})
	c.wantError(err, lost)

	_, err = c.Broker(1).DeleteRecords(ctx, api.TopicPartition{Topic: "t"}, 4)
	c.must(err)
	c.Eventually("backups work again", func() error {
		_, err := c.engine(1).Create(ctx, backup.CreateOptions{})
		return err
	})
	_, err = c.engine(1).Verify(ctx, backup.Latest)
	c.must(err)
}

// Settings and in-memory queues can depend on brokers that the new cluster lacks.
func TestRestoreIntoFewerBrokers(t *testing.T) {
	t.Parallel()
	open := func(c *backupCluster, id api.BrokerID) *amqp.Channel {
		conn, err := amqp.Dial(c.AMQPURL(id))
		c.must(err)
		t.Cleanup(func() { _ = conn.Close() })
		ch, err := conn.Channel()
		c.must(err)
		return ch
	}
	old, ctx := startBackupCluster(t, 2), t.Context()
	old.CreateTopic("t", 1, 2, "min.insync.replicas", "2")
	old.must(old.Broker(1).AlterBroker(ctx, api.AlterBrokerRequest{Broker: api.NoBroker,
		Set: map[string]string{"default.replication.factor": "2"}}))
	ch := open(old, 2)
	_, err := ch.QueueDeclare("exclusive", false, false, true, false, nil)
	old.must(err)

	c := old.restore(1, old.backup().ID)
	ch = open(c, 1)
	c.must(ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirm("", "exclusive", false, false, amqp.Publishing{})
	if err != nil || !confirm.Wait() {
		t.Errorf("a publish was routed to a broker of the old cluster: %v", err)
	}
	c.must(c.engine(1).RestoreTopic(ctx, backup.Latest, "t", "copy"))
	c.set("t", "retention.ms", "-1")
	c.set("copy", "retention.ms", "-1")
	_, err = c.Broker(1).CreateTopic(ctx, api.CreateTopicRequest{Name: "new"})
	c.must(err)
}
