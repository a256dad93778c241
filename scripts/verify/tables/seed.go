package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/verify/tables/internal/seeded"
)

// seedRun carries out the plan of one seed.
type seedRun struct {
	*survey
	plan      *seeded.Plan
	connector connector
	topics    []string
	// findings has the first difference of each sort in each table, and reported names those sorts.
	findings []error
	reported map[string]bool
	// evidence has the statements, and the records of the findings.
	evidence bytes.Buffer
}

func (s *survey) runSeed(ctx context.Context, plan *seeded.Plan) error {
	r := &seedRun{survey: s, plan: plan, connector: connector{s.worker, s.source, plan.Name},
		reported: map[string]bool{}}
	err := r.follow(ctx)
	if err == nil && plan.Restore {
		err = r.compareCopies(ctx)
	}
	for _, name := range r.topics {
		err = errors.Join(err, r.client.Admin().DeleteTopic(ctx, name))
	}
	err = errors.Join(err, os.WriteFile(filepath.Join(s.dir, plan.Name+".txt"), r.evidence.Bytes(), 0o600))
	return errors.Join(append(r.findings, err)...)
}

func (r *seedRun) follow(ctx context.Context) (err error) {
	if err := r.create(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.connector.remove(ctx)) }()
	if err := r.connector.start(ctx, r.plan.Connector("http://"+r.cluster.ListenerAddrs("registry")[0])); err != nil {
		return err
	}
	// A snapshot does not survive a truncation, so it must end first.
	if err := r.connector.awaitDelivery(ctx); err != nil {
		return err
	}
	for _, step := range seeded.Steps {
		if err := r.take(ctx, step); err != nil {
			return err
		}
	}
	return nil
}

func (r *seedRun) take(ctx context.Context, step seeded.Step) error {
	if err := r.apply(ctx, step.Statements); err != nil {
		return err
	}
	if err := r.connector.awaitDelivery(ctx); err != nil {
		return err
	}
	for _, table := range r.plan.Tables {
		var err error
		if step.Compare {
			err = r.compare(ctx, table, table.Topic)
		} else if r.plan.Latest() { // so that a seed decides which version reads a record
			err = r.awaitRows(ctx, table.Topic, 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *seedRun) create(ctx context.Context) error {
	specs := []client.TopicSpec{{Name: r.plan.Name + "." + r.plan.Name + ".ticks", Partitions: 1}}
	for _, table := range r.plan.Tables {
		specs = append(specs,
			client.TopicSpec{Name: table.Topic, Partitions: table.Partitions, Settings: table.Settings()})
	}
	for _, spec := range specs {
		if _, err := r.client.Admin().CreateTopic(ctx, spec); err != nil {
			return err
		}
		r.topics = append(r.topics, spec.Name)
	}
	if err := r.source.execute(ctx, "CREATE SCHEMA "+r.plan.Name); err != nil {
		return err
	}
	return r.apply(ctx, (*seeded.Table).Create)
}

func (r *seedRun) apply(ctx context.Context, step func(*seeded.Table) string) error {
	var sql string
	for _, table := range r.plan.Tables {
		sql += step(table)
	}
	r.evidence.WriteString(sql)
	return r.source.execute(ctx, sql)
}

// compare adds to the findings. It returns an error only if it cannot compare.
func (r *seedRun) compare(ctx context.Context, table *seeded.Table, topic string) error {
	var reading seeded.Reading
	err := r.awaitTable(ctx, topic, func(state client.Table) bool {
		reading.Warning = state.Reason
		return state.State == "running" && state.Lag == 0 && !state.LastCommit.IsZero()
	})
	if err != nil {
		return err
	}
	reading.Rows, err = r.reader.rowsOf(topic)
	if err != nil {
		return err
	}
	rows, err := r.source.query(ctx, table.Query())
	if err != nil {
		return err
	}
	differences, err := table.Compare(rows, reading, r.tally)
	for _, d := range differences {
		if r.reported[table.Topic+d.Cause] {
			continue
		}
		r.reported[table.Topic+d.Cause] = true
		r.findings = append(r.findings, fmt.Errorf("  %s has %s, %s %s\n      %d differences, warning %q, %s", topic,
			d.Cause, d.Tag, d.Detail, len(differences), reading.Warning, table))
	}
	if len(differences) > 0 {
		return r.keepRecords(ctx, topic, table.Partitions)
	}
	return err
}

func (r *seedRun) keepRecords(ctx context.Context, topic string, partitions int32) error {
	for partition := range partitions {
		records, err := r.read(ctx, client.TopicPartition{Topic: topic, Partition: partition})
		if err != nil {
			return err
		}
		for _, record := range records {
			fmt.Fprintf(&r.evidence, "%s/%d@%d\t%#q\t%#q\n", topic, partition, record.Offset, record.Key, record.Value)
		}
	}
	return nil
}
