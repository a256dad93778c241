package clustercmd

import (
	"context"
	"io"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/topiccmd"
)

// The JSON of backups and tiered storage. A time is -1 if there is none.
type (
	BackupJSON struct {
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
	storageJSON struct {
		topiccmd.TierSizesJSON
		LastBackupMs int64 `json:"lastBackupMs"`
	}
)

func backupToJSON(b client.Backup) BackupJSON {
	return BackupJSON{
		ID: b.ID, ClusterID: b.ClusterID, TimeMs: cli.MillisOf(b.Time), Topics: b.Topics, Partitions: b.Partitions,
		SizeBytes: b.Bytes, UploadedBytes: b.UploadedBytes, PauseMs: float64(b.Pause.Microseconds()) / 1000,
		Scheduled: b.Scheduled, Problem: b.Problem,
	}
}

func emitBackup(a *cli.App, verb string, b client.Backup) error {
	return a.Emit(backupToJSON(b), func(w io.Writer) {
		cli.Printf(w, "%s backup %s: %s, %s, %s (%s new)\n", verb, b.ID, cli.Count(b.Topics, "topic"),
			cli.Count(b.Partitions, "partition"), cli.KnownBytes(b.Bytes), cli.KnownBytes(b.UploadedBytes))
	})
}

func writeBackups(w io.Writer, list []BackupJSON) {
	t := cli.NewTable("BACKUP", "TIME", "CLUSTER", "TOPICS", "SIZE", "NEW", "SCHEDULED", "PROBLEM")
	for _, b := range list {
		t.Row(b.ID, cli.Since(b.TimeMs), b.ClusterID, b.Topics, cli.KnownBytes(b.SizeBytes), cli.KnownBytes(b.UploadedBytes),
			b.Scheduled, cli.Dash(b.Problem))
	}
	t.Write(w)
}

// addStorage never fails, because the status of a cluster in trouble matters more than these figures.
func (c *ClusterJSON) addStorage(ctx context.Context, admin *client.Admin) {
	if len(c.Brokers) == 0 || c.Brokers[0].State == brokerStarting {
		return
	}
	if s, err := admin.DescribeStorage(ctx); err != nil {
		c.Warnings = append(c.Warnings, err.Error())
	} else if s.InUse {
		c.ObjectStore = &storageJSON{topiccmd.TierSizesJSON(s.TierSizes), cli.MillisOf(s.LastBackup)}
	}
}

func writeStorage(w io.Writer, s *storageJSON) {
	if s != nil {
		cli.Printf(w, "object store: %s tiered, upload backlog %s, last backup %s\n", cli.KnownBytes(s.RemoteBytes),
			cli.KnownBytes(s.BacklogBytes), cli.Since(s.LastBackupMs))
	}
}
