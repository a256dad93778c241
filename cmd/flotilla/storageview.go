package main

import (
	"context"
	"io"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/client"
)

const retentionPausedHint = "retention is paused until you run 'flotilla backup resume-retention'"

// The JSON of backups and tiered storage. A time is -1 if there is none.
type (
	backupJSON struct {
		ID            string  `json:"id"`
		ClusterID     string  `json:"clusterId"`
		TimeMs        int64   `json:"timeMs"`
		Topics        int     `json:"topics"`
		Partitions    int     `json:"partitions"`
		SizeBytes     int64   `json:"sizeBytes"`
		UploadedBytes int64   `json:"uploadedBytes"`
		PauseMs       float64 `json:"pauseMs"`
		Scheduled     bool    `json:"scheduled"`
		Problem       string  `json:"problem,omitempty"`
	}
	tierSizesJSON struct {
		LocalBytes   int64 `json:"localBytes"`
		RemoteBytes  int64 `json:"remoteBytes"`
		BacklogBytes int64 `json:"backlogBytes"`
	}
	storageJSON struct {
		tierSizesJSON
		LastBackupMs int64 `json:"lastBackupMs"`
	}
	topicStorageJSON struct {
		Tiers           []partitionTiersJSON `json:"tiers,omitempty"`
		RetentionPaused bool                 `json:"retentionPaused,omitempty"`
	}
	partitionTiersJSON struct {
		Partition int32 `json:"partition"`
		tierSizesJSON
	}
)

func backupToJSON(b client.Backup) backupJSON {
	return backupJSON{
		ID: b.ID, ClusterID: b.ClusterID, TimeMs: millisOf(b.Time), Topics: b.Topics, Partitions: b.Partitions,
		SizeBytes: b.Bytes, UploadedBytes: b.UploadedBytes, PauseMs: float64(b.Pause.Microseconds()) / 1000,
		Scheduled: b.Scheduled, Problem: b.Problem,
	}
}

func (a *app) emitBackup(verb string, b client.Backup) error {
	return a.emit(backupToJSON(b), func(w io.Writer) {
		printf(w, "%s backup %s: %s, %s, %s (%s new)\n", verb, b.ID, count(b.Topics, "topic"),
			count(b.Partitions, "partition"), knownBytes(b.Bytes), knownBytes(b.UploadedBytes))
	})
}

func writeBackups(w io.Writer, list []backupJSON) {
	t := newTable("BACKUP", "TIME", "CLUSTER", "TOPICS", "SIZE", "NEW", "SCHEDULED", "PROBLEM")
	for _, b := range list {
		t.row(b.ID, since(b.TimeMs), b.ClusterID, b.Topics, knownBytes(b.SizeBytes), knownBytes(b.UploadedBytes),
			b.Scheduled, dash(b.Problem))
	}
	t.write(w)
}

// addStorage never fails, because the status of a cluster in trouble matters more than these figures.
func (c *clusterJSON) addStorage(ctx context.Context, admin *client.Admin) {
	if len(c.Brokers) == 0 || c.Brokers[0].State == brokerStarting {
		return
	}
	if s, err := admin.DescribeStorage(ctx); err != nil {
		c.Warnings = append(c.Warnings, err.Error())
	} else if s.InUse {
		c.ObjectStore = &storageJSON{tierSizesJSON(s.TierSizes), millisOf(s.LastBackup)}
	}
}

func writeStorage(w io.Writer, s *storageJSON) {
	if s != nil {
		printf(w, "object store: %s tiered, upload backlog %s, last backup %s\n", knownBytes(s.RemoteBytes),
			knownBytes(s.BacklogBytes), since(s.LastBackupMs))
	}
}

func (t *topicJSON) addStorage(ctx context.Context, admin *client.Admin) error {
	s, err := admin.DescribeTopicStorage(ctx, t.Topic)
	t.RetentionPaused = s.RetentionPaused
	for _, p := range slices.Sorted(maps.Keys(s.Partitions)) {
		t.Tiers = append(t.Tiers, partitionTiersJSON{p, tierSizesJSON(s.Partitions[p])})
	}
	return err
}

func writeTopicStorage(w io.Writer, s topicStorageJSON) {
	if len(s.Tiers) > 0 {
		t := newTable("PARTITION", "LOCAL", "REMOTE", "UPLOAD BACKLOG")
		for _, p := range s.Tiers {
			t.row(p.Partition, knownBytes(p.LocalBytes), knownBytes(p.RemoteBytes), knownBytes(p.BacklogBytes))
		}
		t.write(w)
	}
	if s.RetentionPaused {
		printf(w, "%s\n", retentionPausedHint)
	}
}
