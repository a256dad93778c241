package tables

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/client"
)

func (s *site) backup() string {
	s.Helper()
	b, err := s.admin.CreateBackup(s.Context(), client.BackupOptions{})
	s.must(err)
	return b.ID
}

// restore kills the only broker, and begins another cluster from a backup.
func (s *site) restore(id string) *site {
	s.Helper()
	s.c.Crash(1)
	return start(s.T, s.warehouse, 1, func(cfg *broker.Config) { cfg.RestoreFrom = id })
}

func TestRestoreWithTheBuiltinCatalog(t *testing.T) {
	t.Parallel()
	old := start(t, builtinCatalog(t), 1)
	whole := old.createFilled("whole")
	old.createFilled("trimmed")
	trimmed, want := old.mustMetadata("trimmed"), old.committed("trimmed")
	old.ok(old.admin.DeleteRecords(t.Context(), client.TopicPartition{Topic: "trimmed"}, 2))
	id := old.backup()
	old.produce("whole", "not in the backup")
	old.awaitEqual("whole", 4)

	s := old.restore(id)
	s.produce("whole", "d", "e")
	if got := s.awaitEqual("whole", 5); got.Location == whole.Location {
		t.Errorf("the restored cluster writes the table of the original: %+v", got)
	}

	s.awaitState("trimmed", tables.Stopped, trimmed.Location)
	s.refused(errorOf(s.admin.ResumeTable(t.Context(), "trimmed")), client.CodePolicyViolation, "could lack")
	s.must(s.admin.DropTable(t.Context(), "trimmed", false))
	s.awaitEqual("trimmed", 1)
	s.wantRows(trimmed, want)

	s.must(s.admin.RestoreTopic(t.Context(), id, "whole", "copy"))
	if got := s.committed("copy"); len(got) != 3 {
		t.Errorf("the copy has %v", got)
	}
	s.refused(errorOf(s.admin.DescribeTable(t.Context(), "copy")), client.CodeUnknownTopicOrPartition, "has no table")
}

func TestARestoredTableBeginsWhereTheOriginalDid(t *testing.T) {
	t.Parallel()
	old := start(t, builtinCatalog(t), 1)
	topics := []string{"whole", "trimmed"}
	for _, topic := range topics {
		old.c.CreateTopic(topic, 1, 1)
		old.produce(topic, "left out", "left out too")
		old.set(topic, tableSettings(settings.Raw, settings.StartKey, "latest")...)
		old.awaitState(topic, tables.Running, "")
		old.produce(topic, "a")
		old.awaitCount(topic, 1)
	}
	old.ok(old.admin.DeleteRecords(t.Context(), client.TopicPartition{Topic: "trimmed"}, 2))

	s := old.restore(old.backup())
	for _, topic := range topics {
		s.produce(topic, "b")
		all := s.committed(topic)
		s.awaitRows(topic, all[len(all)-2:])
	}
}

func TestRestoreWithAnExternalCatalog(t *testing.T) {
	t.Parallel()
	old := start(t, externalCatalog(t), 1)
	same := old.createFilled("same")
	old.createFilled("ahead")
	id := old.backup()
	old.produce("ahead", "not in the backup")
	old.awaitEqual("ahead", 4)
	want := old.committed("ahead")

	s := old.restore(id)
	s.produce("same", "d", "e")
	s.awaitState("same", tables.Stopped, "restored from a backup")
	s.wantRows(s.mustMetadata("same"), s.committed("same")[:3])
	s.ok(s.admin.ResumeTable(t.Context(), "same"))
	if got := s.awaitEqual("same", 5); got.Location != same.Location {
		t.Errorf("the table has moved from %s to %s", same.Location, got.Location)
	}

	s.awaitState("ahead", tables.Stopped, "restored from a backup")
	s.ok(s.admin.ResumeTable(t.Context(), "ahead"))
	s.awaitState("ahead", tables.Stopped, "the log ends at offset 3")
	s.produce("ahead", "d", "e")
	s.ok(s.admin.ResumeTable(t.Context(), "ahead"))
	s.awaitState("ahead", tables.Stopped, "another record at offset 3")
	s.wantRows(s.mustMetadata("ahead"), want)
	s.must(s.admin.DropTable(t.Context(), "ahead", false))
	s.awaitEqual("ahead", 5)
}

const linkName = "dr"

func (s *site) switchOver() {
	s.Helper()
	s.ok(s.broker().PromoteMirror(s.Context(), mirror.PromoteRequest{Name: linkName, Switchover: true}))
}

// awaitRound waits until the mirror has finished another round, and has no lag.
func (s *site) awaitRound() {
	s.Helper()
	since := time.Now()
	s.until("a round of the mirror", func() bool {
		all, _ := s.broker().MirrorStatus(s.Context(), mirror.Ref{Name: linkName})
		return len(all) == 1 && all[0].LastSync.After(since) && all[0].LagRecords == 0
	})
}

func TestSwitchoverWithASharedCatalog(t *testing.T) {
	t.Parallel()
	w := externalCatalog(t)
	east, west := start(t, w, 1), start(t, w, 1)
	first := east.createFilled("t")
	east.pause("t")
	east.produce("t", "d", "e")
	west.ok(west.broker().CreateMirror(t.Context(), mirror.CreateRequest{Name: linkName, Topics: "t",
		Source: mirror.Source{Brokers: []string{east.broker().KafkaAddr()}}}))
	west.awaitState("t", tables.Waiting, "read-only")
	west.until("the records are copied", func() bool { return len(west.committed("t")) == 5 })
	west.awaitRound()
	west.wantRows(west.mustMetadata("t"), west.committed("t")[:3])

	// The outage leaves the table behind the log, so the new source must begin in the middle of the copied records.
	w.catalog.SetDown(true)
	east.unpause("t")
	west.switchOver()
	w.catalog.SetDown(false)
	west.produce("t", "f")
	if got := west.awaitEqual("t", 6); got.Location != first.Location {
		t.Errorf("the table has moved from %s to %s", first.Location, got.Location)
	}
	east.awaitState("t", tables.Waiting, "read-only")

	west.produce("t", "g")
	east.switchOver()
	east.produce("t", "h")
	east.awaitEqual("t", 8)
	west.awaitState("t", tables.Waiting, "read-only")
}

// An external table keeps the rows of lost records, so it stops. The pointer to a built-in table goes back with the
// cluster's metadata, to a version without those rows.
func TestRecoveryThatLosesRecords(t *testing.T) {
	withEachCatalog(t, func(t *testing.T, w warehouse) {
		s := start(t, w, 3)
		s.createRaw("t")
		leader, controller := s.c.Leader("t", 0), s.broker().Metadata(nil).Controller
		survivor := slices.DeleteFunc(s.c.Running(), func(id api.BrokerID) bool {
			return id == leader || id == controller
		})[0]
		s.c.Produce("t", 0, "a", "b", "c")
		s.asked = survivor
		s.awaitEqual("t", 3)
		s.c.WaitReplicated("t", 0, 1, 2, 3)

		s.c.Isolate(survivor)
		s.asked = leader
		s.c.Produce("t", 0, "lost", "lost too")
		s.awaitEqual("t", 5)
		before := s.committed("t")
		req := client.RecoverRequest{Execute: true}
		for _, id := range s.c.Running() {
			if id != survivor {
				s.c.Crash(id)
				req.Lost = append(req.Lost, int32(id))
			}
		}
		s.c.Heal(survivor)
		s.asked = survivor
		s.connect(s.c.Running())
		s.c.Eventually("the recovery", func() error { return errorOf(s.admin.Recover(t.Context(), req)) })

		s.c.Produce("t", 0, "d")
		if w.catalog == nil {
			s.awaitEqual("t", 4)
			return
		}
		s.awaitState("t", tables.Stopped, "does not match partition 0")
		s.wantRows(s.mustMetadata("t"), before)
		s.must(s.admin.DropTable(t.Context(), "t", true))
		s.awaitEqual("t", 4)
	})
}
