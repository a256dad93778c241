package migrate_test

import (
	"archive/zip"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A fixture is an archive of two copies of one broker's data directory, written by a real binary. The generator writes
// every kind of state under names that end in "-1", stops the broker, and takes the copy "stopped". It then restarts
// the broker, writes the same under names that end in "-2", kills the broker, and takes the copy "killed". So the first
// round is in checkpoints and snapshots, and the second in logs and the journal.
var copies = []string{"stopped", "killed"}

// objectsSuffix follows the name of a copy in the name of its object store.
const objectsSuffix = "-objects"

const firstRelease = "testdata/b7d6d8e.zip"

const century = 100 * 365 * 24 * time.Hour

// manifest is the comment of the archive.
type manifest struct {
	Level   feature.Level `json:"level"` // 0: the first release
	Cluster string        `json:"cluster"`
	Written time.Time     `json:"written"`
}

// A kind is one kind of stored state. Released fixtures are never written again, so a check must keep accepting what
// its write function stored then. New state needs a new kind. A check must pass at any age of the fixture:
// queues follow the machine's clock, so their locks are short and their messages never expire.
type kind struct {
	name         string
	since        feature.Level
	write, check func(s *session, name string)
}

var kinds = []kind{
	{"discarded", feature.Routing, writeDiscarded, checkDiscarded}, // first, while the retry backoff is short
	{"tiered", feature.Tiering, writeTiered, checkTiered},
	{"records", 0, writeRecords, checkRecords},
	{"trimmed", 0, writeTrimmed, checkTrimmed},
	{"settings", 0, writeSettings, checkSettings},
	{"producer", 0, writeProducer, checkProducer},
	{"offsets", 0, writeOffsets, checkOffsets},
	{"classic", 0, writeClassicGroup, checkClassicGroup},
	{"compacted", 8, writeCompacted, checkCompacted},
	{"transactions", 8, writeTransactions, checkTransactions},
	{"access", 8, writeAccess, checkAccess},
	{"queue", 8, writeQueue, checkQueue},
	{"share", 8, writeShareGroup, checkShareGroup},
	{"sqs", 8, writeSQS, checkSQS},
	{"pubsub", 8, writePubSub, checkPubSub},
	{"consumer", 8, writeConsumerGroup, checkConsumerGroup},
	{"purge", feature.PurgeID, writePurge, checkPurge},
	{"owner", feature.PushOwner, writePushOwners, checkPushOwners},
	{"lifetime", feature.SubscriptionLifetime, writeLifetime, checkLifetime},
	{"kafka-settings", feature.KafkaSettings, writeKafkaSettings, checkKafkaSettings},
	{"backoff", feature.RetryRules, writeBackoff, checkBackoff},
	{"routing", feature.Routing, writeRouting, checkRouting},
	{"amqp", feature.Routing, writeAMQP, checkAMQP},
	{"imported", feature.Routing, writeImportedUsers, checkImportedUsers},
	{"mirrors", feature.Mirroring, writeMirrors, checkMirrors},
	{"mirror-copies", feature.Mirroring, writeMirrorCopies, checkMirrorCopies},
	{"schemas", feature.Schemas, writeSchemas, checkSchemas},
	{"selectors", feature.JMS, writeSelectors, checkSelectors},
	{"transacted", feature.JMS, writeTransacted, checkTransacted},
	{"mqtt", feature.MQTT, writeMQTT, checkMQTT},
	{"stream", feature.Streams, writeStream, checkStream},
	{"namespaces", feature.Pulsar, writeNamespaces, checkNamespaces},
	{"cursors", feature.Pulsar, writeCursors, checkCursors},
	{"sequences", feature.Pulsar, writeSequenceIDs, checkSequenceIDs},
	{"scheduled", feature.Pulsar, writeScheduled, checkScheduled},
	{"durable", feature.JMS, writeDurable, checkDurable},
	{"validation", feature.Schemas, writeValidation, checkValidation},
	{"fan-out", feature.FanOut, writeFanOut, checkFanOut},
	{"growth", feature.Elasticity, writeGrowth, checkGrowth},
	{"keys", feature.KeyIndex, writeKeys, checkKeys},
	{"retention-policy", feature.QueuePolicies, writeRetentionPolicy, checkRetentionPolicy},
	{"queue-policies", feature.QueuePolicies, writeQueuePolicies, checkQueuePolicies},
	{"skipped", feature.SelectorBacklogs, writeSkipped, checkSkipped},
	{"mqtt-order", feature.MQTTOrder, writeMQTTOrder, checkMQTTOrder},
	{"pulsar-pages", feature.PulsarDelays, writePulsarPages, checkPulsarPages},
	{"pulsar-transactions", feature.PulsarTransactions, writePulsarTransactions, checkPulsarTransactions},
	{"amqp-stream", feature.TopicQueues, writeAMQPStream, checkAMQPStream},
	{"source-queue", feature.TopicQueues, writeSourceQueue, checkSourceQueue},
	{"named-session", feature.MQTTCrossings, writeNamedSession, checkNamedSession},
	{"scheduled-topic", feature.JMSScheduler, writeScheduledTopic, checkScheduledTopic},
	{"share-settings", feature.ShareSettings, writeShareSettings, checkShareSettings},
	{"streams-group", feature.StreamsGroups, writeStreamsGroup, checkStreamsGroup},
	{"lax-schema", feature.LaxSchemas, writeLaxSchema, checkLaxSchema},
	{"schema-context", feature.SchemaContexts, writeSchemaContext, checkSchemaContext},
	{"backup-gap", feature.BackupGaps, writeBackupGap, checkBackupGap},
	{"mirrored", feature.MirroredState, writeMirrored, checkMirrored},
	{"offsets-topic", feature.OffsetsTopic, writeOffsetsTopic, checkOffsetsTopic},
	{"runs", feature.QueueRuns, writeRuns, checkRuns},
	{"pulsar-policies", feature.PulsarPolicies, writePulsarPolicies, checkPulsarPolicies},
	{"accounts", feature.HostPermissions, writeAccounts, checkAccounts},
	{"host-parameters", feature.HostParameters, writeHostParameters, checkHostParameters},
	{"secrets", feature.Secrets, writeSecrets, checkSecrets},
	{"table", feature.Tables, writeTables, checkTables},
	{"upsert-table", feature.TableUpserts, writeUpsertTable, checkUpsertTable},
	{"reconverted-table", feature.TableUpserts, writeReconvertedTable, checkReconvertedTable},
	{"resumed", feature.ResumedProducers, writeResumed, checkResumed},
	{"delayed", feature.DelayedRouting, writeDelayed, checkDelayed},
	{"extra-keys", feature.ExtraRoutingKeys, writeExtraKeys, checkExtraKeys},
	{"long-name", feature.PulsarCreation, writeLongName, checkLongName},
	{"commit-retention", feature.OffsetRetention, writeCommitRetention, checkCommitRetention},
	{"settled-gaps", feature.SettledGaps, writeSettledGaps, checkSettledGaps},
	{"backup", feature.Backup, writeBackup, checkBackup}, // last, so that it holds all other kinds
}

func (k kind) nameIn(round int) string { return fmt.Sprintf("%s-%d", k.name, round+1) }

func TestFixtures(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*.zip")
	if err != nil || len(files) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, file := range files {
		for last, name := range copies {
			t.Run(filepath.Base(file)+"/"+name, func(t *testing.T) {
				t.Parallel()
				c, m := startFixture(t, file, name)
				checkAll(t, c, m, last)
			})
		}
	}
}

func TestNewestLevelHasFixture(t *testing.T) {
	for _, file := range try(filepath.Glob("testdata/*.zip")).must(t) {
		if _, m := openFixture(t, file, "stopped"); m.Level == feature.Newest {
			return
		}
	}
	t.Errorf("add the new kinds of state, and run testdata/generate.sh HEAD level-%d", feature.Newest)
}

// checkAll checks the state of all rounds up to the last one. It may change that state.
func checkAll(t *testing.T, c *brokertest.Cluster, m manifest, last int) {
	s := connectTo(t, c)
	s.eventually("the cluster is healthy", func() bool {
		return len(try(s.admin.Status(s.ctx)).must(t).Problems) == 0
	})
	equal(t, "cluster ID", try(s.admin.Status(s.ctx)).must(t).ClusterID, m.Cluster)
	for _, k := range kinds {
		for round := 0; round <= last && k.since <= m.Level; round++ {
			t.Run(k.nameIn(round), func(t *testing.T) { k.check(connectTo(t, c), k.nameIn(round)) })
		}
	}
}

func openFixture(t testing.TB, file, name string) (fs.FS, manifest) {
	t.Helper()
	z := try(zip.OpenReader(file)).must(t)
	t.Cleanup(func() { _ = z.Close() })
	var m manifest
	ok(t, json.Unmarshal([]byte(z.Comment), &m))
	return try(fs.Sub(z, name)).must(t), m
}

// startFixture starts a broker on a copy. Its clock for retention resumes when the fixture was written.
func startFixture(t *testing.T, file, name string) (*brokertest.Cluster, manifest) {
	t.Helper()
	files, m := openFixture(t, file, name)
	return startWithStore(t, file, name, func(cfg *broker.Config) { ok(t, os.CopyFS(cfg.DataDir, files)) }), m
}

// startWithStore starts a broker on the object store of a copy. prepare is called for broker 1 only.
func startWithStore(t *testing.T, file, name string, prepare func(*broker.Config)) *brokertest.Cluster {
	t.Helper()
	objects, m := openFixture(t, file, name+objectsSuffix)
	var store broker.ObjectStoreConfig
	if m.Level >= feature.Tiering {
		dir := t.TempDir()
		ok(t, os.CopyFS(dir, objects))
		store.URL = "file://" + dir
	}
	var keyFile string
	if m.Level >= feature.Secrets {
		keyFile = secretsKeyFile(t)
	}
	age := time.Since(m.Written)
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.ObjectStore, cfg.Seams.OwnerEvery = store, 200*time.Millisecond
		cfg.SQSAddr, cfg.PubSubAddr = "127.0.0.1:0", "127.0.0.1:0"
		for _, protocol := range laterProtocols {
			ok(t, cfg.SetOption(protocol+"-addr", "127.0.0.1:0"))
		}
		cfg.OffsetsRetention, cfg.SecretsKeyFile = century, keyFile
		cfg.Compaction.Every = time.Hour // the test must see what the release has compacted
		cfg.Seams.Clock = func() time.Time { return time.Now().Add(-age) }
		if cfg.ID == 1 {
			prepare(cfg)
		}
	}})
	awaitElections(c)
	return c
}

// awaitElections waits until the only broker leads the partitions of all topics. Its status does not show that, because
// the metadata still names the leaders from before the stop. The checks, unlike clients, send each request only once.
func awaitElections(c *brokertest.Cluster) {
	c.T.Helper()
	for _, topic := range c.Broker(1).Metadata(nil).Topics {
		for _, p := range topic.Partitions {
			c.Leader(topic.Name, p.Partition)
		}
	}
}
