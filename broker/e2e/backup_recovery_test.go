package e2e

import (
	"os"
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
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
