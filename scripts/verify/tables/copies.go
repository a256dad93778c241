package main

import (
	"context"

	"github.com/flotilla-log/flotilla/client"
)

const copySuffix = "-copy"

// compareCopies restores each topic under another name, and compares the table that the copy builds from its log.
func (r *seedRun) compareCopies(ctx context.Context) error {
	if err := r.restore(ctx); err != nil {
		return err
	}
	for _, table := range r.plan.Tables {
		if err := r.copySubjects(ctx, table.Topic); err != nil {
			return err
		}
		if _, err := r.client.Admin().AlterTopic(ctx, table.Topic+copySuffix, table.Settings(), nil); err != nil {
			return err
		}
	}
	for _, table := range r.plan.Tables {
		if err := r.compare(ctx, table, table.Topic+copySuffix); err != nil {
			return err
		}
	}
	return nil
}

func (r *seedRun) restore(ctx context.Context) error {
	r.backups.Lock()
	defer r.backups.Unlock()
	backup, err := r.client.Admin().CreateBackup(ctx, client.BackupOptions{})
	if err != nil {
		return err
	}
	for _, table := range r.plan.Tables {
		if err := r.client.Admin().RestoreTopic(ctx, backup.ID, table.Topic, table.Topic+copySuffix); err != nil {
			return err
		}
		r.topics = append(r.topics, table.Topic+copySuffix)
	}
	return nil
}

// copySubjects registers the subjects that the mode latest needs. In the mode schema, a user has no reason to.
func (r *seedRun) copySubjects(ctx context.Context, topic string) error {
	if !r.plan.Latest() {
		return nil
	}
	for _, part := range []string{"-key", "-value"} {
		latest, err := r.client.Admin().SchemaVersion(ctx, topic+part, client.LatestSchema, false)
		if err != nil {
			return err
		}
		spec := client.SchemaSpec{Subject: topic + copySuffix + part, Schema: latest.Schema}
		if _, err := r.client.Admin().RegisterSchema(ctx, spec); err != nil {
			return err
		}
	}
	return nil
}
