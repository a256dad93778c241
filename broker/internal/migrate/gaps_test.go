package migrate_test

import (
	"bytes"
	"net/url"
	"os"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Only 0.8.0 removed settled records from topics that are not queues, so it has a fixture of its own for such logs.
const (
	gapsRelease = "95c0d1e3"
	gapFixtures = "testdata/gaps"
	gapFixture  = gapFixtures + "/" + gapsRelease + ".zip"
)

var logsWithGaps = []kind{
	{"settled-gaps", feature.SettledGaps, writeSettledGaps, checkSettledGaps},
	{"pulsar-gaps", feature.SettledGaps, writePulsarGaps, checkPulsarGaps},
}

// gapKinds ends with a backup, which holds the logs with gaps.
var gapKinds = append(logsWithGaps, kind{"backup", feature.Backup, writeBackup, checkBackup})

// pulsarGapMessages is how many messages writePulsarGaps sends. They fill several segments.
const pulsarGapMessages = 60

// writePulsarGaps leaves a topic that has lost the acknowledged messages behind its first one.
func writePulsarGaps(s *session, name string) {
	s.createTopic(name, settings{"retention.bytes": "0"})
	topic := "persistent://public/default/" + name
	c := s.pulsarConsumer(topic)
	askPulsar[wire.ProducerSuccess](c, &wire.Producer{Topic: topic})
	c.publish(wire.Metadata{}, "old")
	for n := int64(1); n < pulsarGapMessages; n++ {
		id := c.publish(wire.Metadata{Sequence: n}, string(sample(n).GetValue()))
		askPulsar[wire.AckResponse](c, &wire.Ack{RequestID: new(uint64), IDs: []wire.MessageID{id}})
	}
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
	s.eventually("the acknowledged messages are removed", func() bool {
		return len(s.read(name, 0, false)) < pulsarGapMessages/2
	})
}

// checkPulsarGaps expects the old message, and then a new one with nothing in between.
func checkPulsarGaps(s *session, name string) {
	if left := len(s.read(name, 0, false)); left >= pulsarGapMessages/2 {
		s.Errorf("%d records are left", left)
	}
	s.produceValues(name, "new")
	c, permit := s.pulsarConsumer("persistent://public/default/"+name), &wire.Flow{Permits: 1}
	for i, want := range []string{"old", "new"} {
		m := askPulsar[wire.Message](c, permit)
		equal(s, "the entry of "+want, m.ID.Entry, int64(i)*pulsarGapMessages)
		equal(s, "the message ends with "+want, bytes.HasSuffix(c.conn.Content, []byte(want)), true)
	}
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
}

// checkGaps checks the logs of all rounds up to the last one, at the broker that leads them.
func checkGaps(t *testing.T, b *broker.Broker, last int) {
	at := addresses{grpc: b.GRPCAddr(), kafka: b.KafkaAddr(), later: b.Addr}
	for _, k := range logsWithGaps {
		for round := range last + 1 {
			t.Run(k.nameIn(round), func(t *testing.T) { k.check(connect(t, at), k.nameIn(round)) })
		}
	}
}

func TestGapsOpen(t *testing.T) {
	t.Parallel()
	for last, name := range copies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, _ := startFixture(t, gapFixture, name)
			checkGaps(t, c.Broker(1), last)
		})
	}
}

func TestGapsMoveToANewBroker(t *testing.T) {
	t.Parallel()
	c, _ := startFixture(t, gapFixture, "killed")
	c.Add(2)
	try(connectTo(t, c).admin.Decommission(t.Context(), 1)).must(t)
	for _, k := range logsWithGaps {
		for round := range copies {
			c.WaitReplicated(k.nameIn(round), 0, 2)
		}
	}
	checkGaps(t, c.Broker(2), 1)
}

// The release's backup is restored, and so is a new backup of the restored logs.
func TestGapsAreRestoredAndBackedUp(t *testing.T) {
	t.Parallel()
	var store string
	first := startWithStore(t, gapFixture, "killed", func(cfg *broker.Config) {
		cfg.RestoreFrom, store = client.LatestBackup, cfg.ObjectStore.URL
	})
	s := connectTo(t, first)
	s.awaitLevel(feature.Newest)
	id := try(s.admin.CreateBackup(s.ctx, client.BackupOptions{})).must(t).ID
	try(s.admin.VerifyBackup(s.ctx, id)).must(t)
	checkGaps(t, first.Broker(1), 1)
	first.StopAll()

	copied := t.TempDir()
	ok(t, os.CopyFS(copied, os.DirFS(try(url.Parse(store)).must(t).Path)))
	second := startWithStore(t, gapFixture, "killed", func(cfg *broker.Config) {
		cfg.RestoreFrom, cfg.ObjectStore.URL = id, "file://"+copied
	})
	connectTo(t, second).awaitLevel(feature.Newest)
	checkGaps(t, second.Broker(1), 1)
}
