package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/topiccmd"
)

// The JSON of backups and tiered storage. A time is -1 if there is none.
type (
	BackupJSON struct {
		ID            string   `json:"id"`
		ClusterID     string   `json:"clusterId"`
		TimeMs        int64    `json:"timeMs"`
		Topics        int      `json:"topics"`
		Partitions    int      `json:"partitions"`
		SizeBytes     int64    `json:"sizeBytes"`
		UploadedBytes int64    `json:"uploadedBytes"`
		PauseMs       float64  `json:"pauseMs"`
		Scheduled     bool     `json:"scheduled"`
		Problem       string   `json:"problem,omitempty"`
		Gaps          []string `json:"gaps,omitempty"`
	}
	restoredJSON struct {
		Restored string      `json:"restored"`
		Backup   *BackupJSON `json:"backup,omitempty"`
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
		Scheduled: b.Scheduled, Problem: b.Problem, Gaps: strings.FieldsFunc(b.Gaps, func(r rune) bool { return r == '\n' }),
	}
}

func emitBackup(a *cli.App, verb string, b client.Backup) error {
	err := a.Emit(backupToJSON(b), func(w io.Writer) {
		cli.Printf(w, "%s backup %s of cluster %s: %s, %s, %s (%s new)\n", verb, b.ID, b.ClusterID,
			cli.Count(b.Topics, "topic"), cli.Count(b.Partitions, "partition"), cli.KnownBytes(b.Bytes),
			cli.KnownBytes(b.UploadedBytes))
	})
	return errors.Join(err, gapsError(b))
}

// emitRestored names the backup, unless the broker is too old to tell it.
func emitRestored(a *cli.App, topic, newTopic string, b client.Backup) error {
	view, from := restoredJSON{Restored: newTopic}, ""
	if b.ID != "" {
		view.Backup, from = new(backupToJSON(b)), fmt.Sprintf(" from backup %s of cluster %s", b.ID, b.ClusterID)
	}
	err := a.Emit(view, func(w io.Writer) {
		cli.Printf(w, "restored %s as %s%s\n%s\n", topic, newTopic, from, topiccmd.RetentionPausedHint)
	})
	return errors.Join(err, gapsError(b))
}

func gapsError(b client.Backup) error {
	if b.Gaps == "" {
		return nil
	}
	return cli.WithCode(cli.ExitBadData, fmt.Errorf("backup %s lacks these records:\n%s", b.ID, b.Gaps))
}

func writeBackups(w io.Writer, list []BackupJSON) {
	t := cli.NewTable("BACKUP", "TIME", "CLUSTER", "TOPICS", "SIZE", "NEW", "SCHEDULED", "PROBLEM")
	for _, b := range list {
		if b.Problem == "" && len(b.Gaps) > 0 {
			b.Problem = "incomplete"
		}
		t.Row(b.ID, cli.Since(b.TimeMs), b.ClusterID, b.Topics, cli.KnownBytes(b.SizeBytes), cli.KnownBytes(b.UploadedBytes),
			b.Scheduled, cli.Dash(b.Problem))
	}
	t.Write(w)
	for _, b := range list {
		for _, gap := range b.Gaps {
			cli.Printf(w, "backup %s lacks %s\n", b.ID, gap)
		}
	}
}

// addStorage never fails, because the status of a cluster in trouble matters more than these figures.
func (c *ClusterJSON) addStorage(ctx context.Context, admin *client.Admin) {
	if len(c.Brokers) == 0 || c.Brokers[0].State == brokerStarting {
		return
	}
	s, err := admin.DescribeStorage(ctx)
	if errors.Is(err, client.CodeClusterNotAuthorized) { // a tenant's status has no object store
		return
	}
	if err != nil {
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
