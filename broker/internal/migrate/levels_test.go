package migrate_test

import (
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Until the upgrade is complete, the cluster stores nothing that the previous release cannot read.
func TestLevel8RefusesNewFormats(t *testing.T) {
	t.Parallel()
	objects := t.TempDir()
	var messaging mq.Topology
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: 8}
		cfg.ObjectStore.URL = "file://" + objects
		cfg.Seams.Topology = func(topology mq.Topology, _ mq.Directory) { messaging = topology }
	}})
	s := connectTo(t, c)
	s.createTopic("jobs", settings{"queue": "true"})
	s.produceValues("jobs", "a")
	topics := try(s.admin.ListTopics(s.ctx, true)).must(t)

	refused := func(what string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "feature level 9") {
			t.Errorf("%s: got %v, want an error that names the feature level", what, err)
		}
	}
	refused("AMQP", try(amqp.Dial(c.AMQPURL(1))).err)
	refused("virtual host", try(messaging.AlterVHost(s.ctx, mq.AlterVHost{VHost: mq.VHost{Name: "v"}})).err)
	for _, name := range []string{"jobs", "new"} { // the management API needs no connection
		queue := mq.QueueDefinition{Name: mq.Name{VHost: "/", Name: name}, Durable: true}
		req := mq.DeclareQueue{QueueDefinition: queue, Passive: name == "jobs"}
		refused("declare "+name, try(messaging.DeclareQueue(s.ctx, req)).err)
	}
	users := []byte(importedUser("u", "sha256"))
	refused("import", try(s.admin.ImportDefinitions(s.ctx, users, client.ImportOptions{})).err)
	for key, value := range (settings{"remote.storage.enable": "true", "local.retention.ms": "1000",
		"local.retention.bytes": "0", "remote.log.copy.disable": "true"}) {
		set := settings{key: value}
		refused("create with "+key, try(s.admin.CreateTopic(s.ctx, client.TopicSpec{Name: "t", Settings: set})).err)
		refused("alter "+key, try(s.admin.AlterTopic(s.ctx, "jobs", set, nil)).err)
	}
	refused("create a backup", try(s.admin.CreateBackup(s.ctx, client.BackupOptions{})).err)
	refused("delete a backup", s.admin.DeleteBackup(s.ctx, "20260101-000000-000000000"))
	refused("restore a topic", s.admin.RestoreTopic(s.ctx, client.LatestBackup, "jobs", "restored"))
	refused("resume retention", s.admin.ResumeRetention(s.ctx, ""))
	refused("take ownership", s.admin.TakeOwnership(s.ctx))

	equal(t, "topics", try(s.admin.ListTopics(s.ctx, true)).must(t), topics)
	equal(t, "users", len(try(s.admin.ListUsers(s.ctx)).must(t)), 0)
	equal(t, "storage", try(s.admin.DescribeStorage(s.ctx)).must(t), client.StorageStatus{})
	equal(t, "objects", len(try(os.ReadDir(objects)).must(t)), 0)
}
