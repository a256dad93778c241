package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/recovery"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
)

var backupHeads = []string{"Backup", "Time", "Cluster", "Topics", "Size", "Uploaded", "Kind", "State"}

// clusterIDRunes of a cluster's random ID tell the clusters of one object store apart.
const clusterIDRunes = 9

func backupCells(b storage.Backup) []string {
	kind, state := "manual", "complete"
	if b.Scheduled {
		kind = "scheduled"
	}
	if b.Gaps != "" {
		state = "lacks records:\n" + strings.TrimSpace(b.Gaps)
	}
	return []string{b.ID, b.Time.UTC().Format("2006-01-02 15:04 UTC"), shortened(b.ClusterID, clusterIDRunes),
		countOf(b.Topics), bytesOf(b.Bytes), bytesOf(b.UploadedBytes), kind, cmp.Or(b.Problem, state)}
}

func listBackups(ctx context.Context, b Broker) ([]storage.Backup, error) {
	return ops.Invoke(ctx, whole(b), storage.OpListBackups, storage.Admin.ListBackups, struct{}{})
}

type backupsView struct {
	List     inventory
	Progress []storage.Progress
	Jobs     []job
}

// backupsPage is not updated by itself, because each list reads the object store.
func backupsPage(q *request) (any, string, error) {
	all, err := listBackups(q.Context(), q.broker)
	if err != nil && statusOf(err) != http.StatusBadRequest {
		return nil, "", err
	}
	list := inventory{Path: "/backups", Noun: "backup", Heads: backupHeads, Command: command("backup", "list"),
		Hint:    "The backups in the brokers' object store, newest first.",
		Links:   []anchor{{Text: "Last recovery", To: "/recovery"}},
		Actions: []anchor{formLink("Create a backup", "create-backup")}}
	if err != nil { // the cluster has no object store
		list.Hint, list.Actions = err.Error(), nil
	}
	slices.Reverse(all)
	all, list.Pager = choose(q, all, func(b storage.Backup) string { return b.ID })
	for _, b := range all {
		list.Rows = append(list.Rows, inventoryRow{Cells: backupCells(b), Actions: []anchor{
			previewLink("Verify", "verify-backup", "backup", b.ID),
			formLink("Restore a topic", "restore-topic", "backup", b.ID),
			dangerLink("Delete", "delete-backup", "backup", b.ID)}})
	}
	return &backupsView{List: list, Progress: q.backupProgress(), Jobs: q.jobs.of(q.who)}, "", nil
}

type recoveryView struct {
	Report     recovery.Report
	Pager      Pager
	Partitions []recovery.Partition
	Command    string
}

// recoveryPage shows the report of the latest recovery from a lost quorum.
func recoveryPage(q *request) (any, string, error) {
	r, err := ops.Invoke(q.Context(), whole(q.broker), recovery.OpLastRecovery, recovery.History.LastRecovery,
		struct{}{})
	if err != nil {
		return nil, "", err
	}
	v := &recoveryView{Report: r, Command: command("cluster", "recover", "--help")}
	v.Partitions, v.Pager = choose(q, r.Partitions, func(p recovery.Partition) string { return p.Topic })
	return v, "", nil
}
