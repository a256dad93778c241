package migrate_test

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A tiered topic begins at tieredStart, and its records below evictedEnd are only in the object store.
const tieredStart, evictedEnd = 4, 15

const earliestOffset, earliestLocalOffset = -2, -4

func (s *session) listOffset(topic string, timestamp int64) int64 {
	s.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}
	got := try(req.RequestWith(s.ctx, s.kafka)).must(s).Topics[0].Partitions[0]
	ok(s, kerr.ErrorForCode(got.ErrorCode))
	return got.Offset
}

func writeTiered(s *session, name string) {
	s.createTopic(name, settings{"remote.storage.enable": "true", "local.retention.bytes": "0"})
	for i := range int64(sampleCount) {
		s.produce(name, 0, sample(i))
	}
	s.eventually("the segments are evicted", func() bool { return s.listOffset(name, earliestLocalOffset) >= evictedEnd })
	try(s.admin.DeleteRecords(s.ctx, client.TopicPartition{Topic: name}, tieredStart)).must(s)
}

func checkTiered(s *session, name string) {
	s.checkSamples(name, tieredStart)
	equal(s, "the segments are evicted", s.listOffset(name, earliestLocalOffset) >= evictedEnd, true)
	equal(s, "log start", s.listOffset(name, earliestOffset), tieredStart)
	equal(s, "offset by time", s.listOffset(name, sample(7).GetTimestampMs()), 7)
}

// writeBackup takes a backup, appends its ID to a topic, and restores that topic twice.
func writeBackup(s *session, name string) {
	s.createTopic(name, nil)
	s.produceValues(name, "before")
	id := try(s.admin.CreateBackup(s.ctx, client.BackupOptions{})).must(s).ID
	s.produceValues(name, id)
	ok(s, s.admin.RestoreTopic(s.ctx, id, name, name+"-paused"))
	ok(s, s.admin.RestoreTopic(s.ctx, id, name, name+"-resumed"))
	ok(s, s.admin.ResumeRetention(s.ctx, name+"-resumed"))
}

func checkBackup(s *session, name string) {
	b := try(s.admin.VerifyBackup(s.ctx, valuesOf(s.read(name, 1, false))[0])).must(s)
	if last := try(s.admin.DescribeStorage(s.ctx)).must(s).LastBackup; last.Before(b.Time) {
		s.Errorf("the last backup is from %v, and this one from %v", last, b.Time)
	}
	ok(s, s.admin.RestoreTopic(s.ctx, b.ID, name, name+"-new"))
	for topic, paused := range map[string]bool{name + "-paused": true, name + "-resumed": false, name + "-new": true} {
		equal(s, "records of "+topic, valuesOf(s.read(topic, 0, false)), []string{"before"})
		equal(s, "pause of "+topic, try(s.admin.DescribeTopicStorage(s.ctx, topic)).must(s).RetentionPaused, paused)
	}
}

// A new cluster begins from the last backup of a fixture, which shares objects with the first.
func TestFixturesRestore(t *testing.T) {
	t.Parallel()
	// A restore drops the settings of single brokers and producer sessions, and aborts open transactions.
	// It also gives the records of __consumer_offsets new offsets.
	changed := []string{"settings", "producer", "resumed", "transactions", "offsets-topic", "backup"}
	for _, file := range try(filepath.Glob("testdata/*.zip")).must(t) {
		_, m := openFixture(t, file, "killed")
		if m.Level < feature.Backup {
			continue
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			c := startWithStore(t, file, "killed", func(cfg *broker.Config) { cfg.RestoreFrom = client.LatestBackup })
			s := connectTo(t, c)
			s.awaitLevel(feature.Newest)
			for _, k := range kinds {
				for round := range copies {
					if k.since <= m.Level && !slices.Contains(changed, k.name) {
						t.Run(k.nameIn(round), func(t *testing.T) { k.check(connectTo(t, c), k.nameIn(round)) })
					}
				}
			}
			equal(t, "committed records", valuesOf(s.read("transactions-2", 0, true)), outcomes[:1])
		})
	}
}
