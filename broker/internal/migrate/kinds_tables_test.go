package migrate_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Each table of the fixture has tableRows rows. The check appends heldRecords samples, which fill some segments.
const tableRows, heldRecords = 3, 10

// Without maintenance, the figures of an idle table do not change.
var tableSettings = settings{"iceberg.mode": "raw", "iceberg.commit.ms": "100", "iceberg.maintenance": "false",
	"iceberg.partition.by": "hour(flotilla.timestamp)"}

func figuresOf(t client.Table) string {
	return fmt.Sprintf("%d rows in %d files of %d bytes, committed at %d to %s",
		t.Rows, t.Files, t.Bytes, t.LastCommit.UnixMilli(), t.Location)
}

func (s *session) awaitTable(topic, what string, done func(client.Table) bool) (t client.Table) {
	s.Helper()
	ended := false
	defer func() {
		if !ended {
			s.Logf("the table is %+v", t)
		}
	}()
	s.eventually(fmt.Sprintf("the table of %s %s", topic, what), func() bool {
		t = try(s.admin.DescribeTable(s.ctx, topic)).must(s)
		return done(t)
	})
	ended = true
	return t
}

// awaitNewTable waits until a topic has a complete table in another location than the one in some figures.
func (s *session) awaitNewTable(topic, oldFigures string, rows int64) client.Table {
	s.Helper()
	t := s.awaitTable(topic, "is new and complete", func(t client.Table) bool {
		return t.State == "running" && t.Lag == 0 && !strings.HasSuffix(oldFigures, t.Location)
	})
	equal(s, "rows of "+topic, t.Rows, rows)
	return t
}

// writeTables leaves three tables in the built-in catalog, and their figures in a topic. The last one is detached.
func writeTables(s *session, name string) {
	s.createTopic(name+"-figures", nil)
	for _, topic := range []string{name, name + "-held", name + "-detached"} {
		s.createTopic(topic, tableSettings)
		var records []*pb.Record
		for i := range int64(tableRows) {
			records = append(records, &pb.Record{Value: fmt.Append(nil, i), TimestampMs: sample(i).GetTimestampMs()})
		}
		s.produce(topic, 0, records...)
		t := s.awaitTable(topic, "has all rows", func(t client.Table) bool { return t.Rows == tableRows })
		s.produceValues(name+"-figures", figuresOf(t))
	}
	ok(s, s.admin.DeleteTopic(s.ctx, name+"-detached"))
	s.awaitTable(name+"-detached", "is detached", func(t client.Table) bool { return t.State == "detached" })
}

// checkTables cannot continue a table, because tables have absolute paths and the object store has moved. The frozen
// table of package commit covers the files.
func checkTables(s *session, name string) {
	figures := valuesOf(s.read(name+"-figures", 0, false))
	equal(s, "tables", len(figures), 3)
	for key, value := range tableSettings {
		equal(s, key, s.config(kmsg.ConfigResourceTypeTopic, name, key), value)
	}
	cluster := try(s.admin.Status(s.ctx)).must(s).ClusterID
	restored := !strings.Contains(figures[0], cluster) // a location has the ID of the cluster that wrote it
	s.checkDetachedTable(name+"-detached", figures[2], restored)
	if restored { // a new table begins by itself, because the log has all the rows of the original's
		for i, topic := range []string{name, name + "-held"} {
			t := s.awaitNewTable(topic, figures[i], tableRows)
			equal(s, t.Location+" has the cluster's ID", strings.Contains(t.Location, cluster), true)
		}
		return
	}
	s.checkMovedTable(name, figures[0])
	ok(s, s.admin.DropTable(s.ctx, name, true))
	s.awaitNewTable(name, figures[0], tableRows)

	s.checkMovedTable(name+"-held", figures[1])
	s.checkRetentionIsHeld(name + "-held")
	ok(s, s.admin.DropTable(s.ctx, name+"-held", true))
	s.awaitNewTable(name+"-held", figures[1], heldRecords)
}

func (s *session) checkDetachedTable(topic, figures string, restored bool) {
	t := try(s.admin.DescribeTable(s.ctx, topic)).must(s)
	reason, _, foreign := strings.Cut(t.Reason, ", and the table at "+t.Location+"/metadata/")
	equal(s, "state of "+topic, t.State+": "+reason, "detached: its topic was deleted")
	equal(s, "the reason names the other cluster's metadata file", foreign, restored)
	equal(s, "figures of "+topic, figuresOf(t), figures)
	equal(s, "the catalog has "+topic, t.Exists, !restored)
	ok(s, s.admin.DropTable(s.ctx, topic, true))
	list := try(s.admin.ListTables(s.ctx)).must(s).Tables
	listed := slices.ContainsFunc(list, func(t client.Table) bool { return t.Topic == topic })
	equal(s, topic+" is listed", listed, false)
}

func (s *session) checkMovedTable(topic, figures string) {
	t := s.awaitTable(topic, "is stopped", func(t client.Table) bool { return t.State == "stopped" })
	equal(s, "figures of "+topic, figuresOf(t), figures)
	equal(s, "lag of "+topic, t.Lag, 0)
	equal(s, "the catalog has "+topic, t.Exists, true)
	if !strings.Contains(t.Reason, "absolute paths") || !strings.Contains(t.Reason, t.Location) {
		s.Errorf("the table of %s has stopped because %s", topic, t.Reason)
	}
	if _, err := s.admin.ResumeTable(s.ctx, topic); err == nil || !strings.Contains(err.Error(), "absolute paths") {
		s.Errorf("resuming the table of %s: %v", topic, err)
	}
}

// checkRetentionIsHeld expects retention to remove exactly the records that a stopped table has.
func (s *session) checkRetentionIsHeld(topic string) {
	for i := range int64(heldRecords) {
		s.produce(topic, 0, sample(i))
	}
	try(s.admin.AlterTopic(s.ctx, topic, settings{"retention.bytes": "1"}, nil)).must(s) // retention runs at once
	s.eventually("retention has run", func() bool { return s.listOffset(topic, earliestOffset) > 0 })
	equal(s, "log start", s.listOffset(topic, earliestOffset), tableRows)
	equal(s, "lag of "+topic, try(s.admin.DescribeTable(s.ctx, topic)).must(s).Lag, heldRecords)
}
