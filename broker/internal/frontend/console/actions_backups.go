package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
)

const backupGroup = "Backups"

var backupField = field{Name: "backup", Label: "Backup", Kind: "text", Hint: "An ID from the Backups page."}

var backupActions = []action{
	{
		Name: "create-backup", Group: backupGroup, Title: "Create a backup", Button: "Create",
		Does: "backup create", plan: planCreateBackup, job: createBackup,
		About:  "Takes a consistent backup of the whole cluster in the object store.",
		Fields: []field{{Name: "full", Label: "Reuse nothing that earlier backups uploaded", Kind: "check"}},
	},
	{
		Name: "verify-backup", Group: backupGroup, Title: "Verify a backup", Button: "Verify",
		Does: "backup verify", plan: planVerifyBackup, job: verifyBackup,
		About: "Reads and checks every object of a backup.", Fields: []field{backupField},
	},
	{
		Name: "restore-topic", Group: backupGroup, Title: "Restore a topic", Button: "Restore",
		Does: "backup restore", plan: planRestoreTopic, job: restoreTopic,
		About:  "Restores one topic of a backup under a new name, with retention paused.",
		Fields: []field{backupField, topicField, {Name: "new-topic", Label: "New topic", Kind: "text"}},
	},
	{
		Name: "delete-backup", Group: backupGroup, Title: "Delete a backup", Button: "Delete backup", Danger: true,
		Does: "backup delete", plan: planDeleteBackup, job: deleteBackup,
		About: "Permanently deletes a backup, and the objects that only it needs.", Fields: []field{backupField},
	},
}

func planCreateBackup(ctx context.Context, b Broker, f form) (plan, error) {
	if err := requireAlterCluster(ctx, b); err != nil {
		return plan{}, err
	}
	all, err := listBackups(ctx, b)
	p := plan{Text: "Takes a backup of the cluster, and uploads what earlier backups lack.",
		Notes:   []string{"The object store has " + plural(len(all), "backup") + "."},
		Command: command(append([]string{"backup", "create"}, f.switches("full")...)...)}
	if f.isChecked("full") {
		p.Text = "Takes a backup of the cluster, and uploads all of its data."
	}
	return p, err
}

// withGaps adds the records that a backup lacks to a sentence.
func withGaps(sentence string, b storage.Backup) string {
	if b.Gaps == "" {
		return sentence
	}
	return sentence + " These records are missing:\n" + b.Gaps
}

func createBackup(ctx context.Context, b api.Broker, f form) (jobResult, error) {
	created, err := ops.Invoke(ctx, b, storage.OpCreateBackup, storage.Admin.CreateBackup,
		storage.CreateRequest{Full: f.isChecked("full")})
	text := fmt.Sprintf("Created backup %s: %s, %s.", created.ID, plural(created.Topics, "topic"), bytesOf(created.Bytes))
	return jobResult{withGaps(text, created), "/backups"}, err
}

// planOnBackup returns a plan that shows the form's backup, and all backups. It takes no "latest", which could mean
// another backup by the time of the confirmation.
func planOnBackup(ctx context.Context, b Broker, f form) (p plan, found storage.Backup, all []storage.Backup, _ error) {
	if err := requireAlterCluster(ctx, b); err != nil {
		return p, found, nil, err
	}
	all, err := listBackups(ctx, b)
	if err != nil {
		return p, found, nil, err
	}
	i := slices.IndexFunc(all, func(one storage.Backup) bool { return one.ID == f["backup"] })
	if i < 0 {
		return p, found, nil, api.Errorf(api.CodeInvalidRequest, "there is no backup with the ID %q", f["backup"])
	}
	p.table = tableOfOne(backupHeads, backupCells(all[i]))
	return p, all[i], all, nil
}

func planVerifyBackup(ctx context.Context, b Broker, f form) (plan, error) {
	p, found, _, err := planOnBackup(ctx, b, f)
	p.Text = fmt.Sprintf("Reads and checks %s of backup %s.", bytesOf(found.Bytes), found.ID)
	p.Command = command("backup", "verify", found.ID)
	return p, err
}

func verifyBackup(ctx context.Context, b api.Broker, f form) (jobResult, error) {
	verified, err := ops.Invoke(ctx, b, storage.OpVerifyBackup, storage.Admin.VerifyBackup, storage.BackupID(f["backup"]))
	return jobResult{withGaps("Verified backup "+verified.ID+".", verified), "/backups"}, err
}

func planRestoreTopic(ctx context.Context, b Broker, f form) (plan, error) {
	if err := f.require("topic", "new-topic"); err != nil {
		return plan{}, err
	}
	p, found, _, err := planOnBackup(ctx, b, f)
	if err != nil {
		return plan{}, err
	}
	if t := whole(b).Metadata([]string{f["new-topic"]}).Topics[0]; !t.Unknown && !t.Denied {
		return plan{}, api.Errorf(api.CodeTopicAlreadyExists, "topic %q exists: choose another name", f["new-topic"])
	}
	p.Text = fmt.Sprintf("Restores topic %s of backup %s as %s.", f["topic"], found.ID, f["new-topic"])
	p.Notes = []string{"Retention is paused for the new topic. The job fails if the backup has no such topic."}
	p.Command = command("backup", "restore", "--", found.ID, f["topic"], f["new-topic"])
	return p, nil
}

func restoreTopic(ctx context.Context, b api.Broker, f form) (jobResult, error) {
	used, err := ops.Invoke(ctx, b, storage.OpRestoreTopic, storage.Repairer.RestoreTopicFrom,
		storage.RestoreRequest{Backup: f["backup"], Topic: f["topic"], NewTopic: f["new-topic"]})
	text := fmt.Sprintf("Restored topic %s as %s, with retention paused.", f["topic"], f["new-topic"])
	return jobResult{withGaps(text, used), topicLink(f["new-topic"])}, err
}

func planDeleteBackup(ctx context.Context, b Broker, f form) (plan, error) {
	p, found, all, err := planOnBackup(ctx, b, f)
	p.Text = "Deletes backup " + found.ID + " permanently."
	p.Command = command("backup", "delete", found.ID)
	isOther := func(one storage.Backup) bool {
		return one.ID != found.ID && one.ClusterID == found.ClusterID && one.Problem == ""
	}
	last := !slices.ContainsFunc(all, isOther)
	if last {
		p.Notes = []string{"Its cluster has no other readable backup in this object store."}
	}
	p.State = fmt.Sprint(found.ID, last)
	return p, err
}

func deleteBackup(ctx context.Context, b api.Broker, f form) (jobResult, error) {
	_, err := ops.Invoke(ctx, b, storage.OpDeleteBackup, storage.Admin.DeleteBackup, storage.BackupID(f["backup"]))
	return jobResult{"Deleted backup " + f["backup"] + ".", "/backups"}, err
}
