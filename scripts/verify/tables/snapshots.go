package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/client"
)

const (
	historyTopic  = "history"
	historyTable  = "flotilla." + historyTopic
	streamHistory = "STREAM " + historyTable
	skipDeletes   = " streaming-skip-delete-snapshots"
)

// snapshotTrial checks what Spark and Iceberg's Java library make of the snapshots of an upsert table.
type snapshotTrial struct{ *trial }

// A snapshotStep commits records, and then runs statements in Spark.
type snapshotStep struct {
	// records has KEY=VALUE for a record, and KEY for a tombstone.
	records string
	// statements has each statement with a part of its answer or error.
	statements [][2]string
}

var snapshotSteps = []snapshotStep{
	{"a=1 b=1 c=1", [][2]string{{"ALTER TABLE " + historyTable + " CREATE TAG begun", "[]"}}},
	{"d=1", [][2]string{{streamHistory, `"rows":4}`}, {"REWRITE " + historyTable, "[]"}}},
	{"a", [][2]string{
		{streamHistory, "Cannot process delete snapshot"},
		{streamHistory + skipDeletes, `"rows":4}`},
		{"REWRITE " + historyTable, "found new position delete"},
	}},
	{"d", [][2]string{{"REWRITE " + historyTable, "Missing required files"}}},
	{"b=2 e=1", [][2]string{
		{streamHistory + skipDeletes, "Cannot process overwrite snapshot"},
		{streamHistory + skipDeletes + " streaming-skip-overwrite-snapshots", `"rows":4}`},
		{"ALTER TABLE " + historyTable + " CREATE BRANCH audit", "[]"},
		{"INSERT INTO " + historyTable + ".branch_audit SELECT * FROM " + historyTable, "[]"},
		{"INSERT INTO " + historyTable + ".branch_audit SELECT * FROM " + historyTable, "[]"},
	}},
}

func (t *trial) withSnapshots(ctx context.Context) (string, error) {
	return "streaming reads, conflicting rewrites, expiry and an upgrade of the format",
		t.runWithJavaCatalog(ctx, snapshotTrial{t}.takeSteps)
}

func (s snapshotTrial) takeSteps(ctx context.Context, _ *proxy) error {
	_, err := s.client.Admin().CreateTopic(ctx, client.TopicSpec{Name: historyTopic, Partitions: 1,
		ReplicationFactor: brokers, Settings: map[string]string{"iceberg.mode": "raw", "iceberg.upsert": "true",
			"iceberg.commit.ms": "1000", "iceberg.maintenance": "false", "iceberg.snapshot.retention.ms": "1000"}})
	if err != nil {
		return err
	}
	for _, step := range snapshotSteps {
		if err := s.commitRecords(ctx, step.records); err != nil {
			return err
		}
		for _, statement := range step.statements {
			if err := s.expect(ctx, statement[0], statement[1]); err != nil {
				return fmt.Errorf("after the records %s: %w", step.records, err)
			}
		}
	}
	if err := s.expire(ctx); err != nil {
		return err
	}
	return s.upgrade(ctx)
}

// expire must leave no delete, and only the two appends that the branch and the tag name.
func (s snapshotTrial) expire(ctx context.Context) error {
	_, err := s.client.Admin().AlterTopic(ctx, historyTopic, map[string]string{"iceberg.maintenance": "true"}, nil)
	if err != nil {
		return err
	}
	// The proxy can refuse an expiry, which a later commit then repeats.
	err = eventually(ctx, func() error {
		if err := s.commitRecords(ctx, "e=2"); err != nil {
			return err
		}
		return s.expectCount(ctx, ".snapshots WHERE operation IN ('append', 'delete')", 2)
	})
	return errors.Join(err, s.expectCount(ctx, ".tag_begun", 3), s.expectCount(ctx, ".branch_audit", 9))
}

// upgrade follows the advice of a table that has stopped at format version 3.
func (s snapshotTrial) upgrade(ctx context.Context) error {
	_, err := s.spark.query(ctx, "ALTER TABLE %s SET TBLPROPERTIES ('format-version'='3')", historyTable)
	if err != nil {
		return err
	}
	err = s.commitRecords(ctx, "f=1")
	if err == nil || !strings.Contains(err.Error(), "its version is 3") {
		return errors.Join(errors.New("the table has not stopped at format version 3"), err)
	}
	if err := s.client.Admin().DropTable(ctx, historyTopic, true); err != nil {
		return err
	}
	if err := s.awaitRows(ctx, historyTopic, 4); err != nil {
		return err
	}
	return s.expectCount(ctx, "", 4)
}

// commitRecords writes records in a transaction, so that the table gets them together, and waits for the table.
func (s snapshotTrial) commitRecords(ctx context.Context, records string) (err error) {
	p, err := s.client.NewProducer(client.WithTransactionalID(historyTopic))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Close(ctx)) }()
	tx, err := p.BeginTransaction(ctx)
	if err != nil {
		return err
	}
	for text := range strings.FieldsSeq(records) {
		key, value, hasValue := strings.Cut(text, "=")
		r := &client.Record{Topic: historyTopic, Key: []byte(key)}
		if hasValue {
			r.Value = []byte(value)
		}
		if err := p.Produce(ctx, r); err != nil {
			return err
		}
	}
	if err := tx.Commit(ctx); err != nil {
		return err
	}
	return s.awaitRows(ctx, historyTopic, 1)
}

func (s snapshotTrial) expectCount(ctx context.Context, suffix string, want int) error {
	return s.expect(ctx, "SELECT count(*) AS n FROM "+historyTable+suffix, fmt.Sprintf(`"n":%d}`, want))
}

func (s snapshotTrial) expect(ctx context.Context, statement, want string) error {
	answer, err := s.spark.query(ctx, "%s", statement)
	if err != nil && want == "[]" {
		return err
	}
	if err != nil {
		answer = err.Error()
	}
	if !strings.Contains(answer, want) {
		return fmt.Errorf("%s gives %s, and not %s", statement, answer, want)
	}
	return nil
}
