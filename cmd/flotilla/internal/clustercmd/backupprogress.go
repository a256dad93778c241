package clustercmd

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// backupPollInterval is how often 'backup status --wait' asks.
const backupPollInterval = 500 * time.Millisecond

type backupProgressJSON struct {
	Kind       string `json:"kind"`
	BackupID   string `json:"backupId"`
	Topic      string `json:"topic,omitempty"`
	Phase      string `json:"phase"`
	DoneBytes  int64  `json:"doneBytes"`
	TotalBytes int64  `json:"totalBytes"`
}

// watchBackup shows the progress of the operation that own selects, until stop is called. Without figures, as from a
// broker of an older release, it shows label and the elapsed time.
func watchBackup(
	ctx context.Context, a *cli.App, admin *client.Admin, label string, own func(client.BackupProgress) bool,
) (stop func()) {
	refused := false
	return a.Watch(ctx, cli.Step{Label: label}, func(ctx context.Context) (cli.Step, bool) {
		if refused {
			return cli.Step{}, false
		}
		list, err := admin.ListBackupProgress(ctx)
		refused = err != nil && cli.ExitCode(err) != cli.ExitUnavailable
		i := slices.IndexFunc(list, own)
		if i < 0 {
			return cli.Step{}, false
		}
		return cli.Step{Label: list[i].Phase, Done: list[i].DoneBytes, Total: list[i].TotalBytes}, true
	})
}

func backupStatusCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the progress of running backups, verifications and restores",
		Long: `Show the backups, verifications and restores that are running in the cluster, including scheduled
backups and the restore of a whole cluster. --wait shows a progress bar and returns when nothing is
running, regardless of --timeout. It does not tell whether the operations succeeded.`,
		Example: "  flotilla backup status\n  flotilla backup status --wait",
		Args:    cli.NoArgs,
	}
	wait := cmd.Flags().Bool("wait", false, "wait until nothing is running")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.WithAdmin(func(admin *client.Admin) error {
			list, err := backupProgress(cmd.Context(), a, admin, *wait)
			if err != nil {
				return err
			}
			views := []backupProgressJSON{}
			for _, p := range list {
				views = append(views, backupProgressJSON(p))
			}
			return a.Emit(views, func(w io.Writer) { writeBackupProgress(w, views) })
		})
	}
	return cmd
}

// backupProgress lists the running operations. With wait, it shows the first one's bar until the list is empty.
func backupProgress(ctx context.Context, a *cli.App, admin *client.Admin, wait bool) ([]client.BackupProgress, error) {
	bar := a.NewProgress()
	defer bar.Stop()
	for {
		list, err := admin.ListBackupProgress(ctx)
		if err != nil || !wait || len(list) == 0 {
			return list, err
		}
		p := list[0]
		label := p.Phase + " " + p.BackupID
		if p.Topic != "" {
			label = p.Phase + " " + p.Topic
		}
		bar.Set(cli.Step{Label: label, Done: p.DoneBytes, Total: p.TotalBytes})
		if err := cli.Pause(ctx, backupPollInterval); err != nil {
			return nil, err
		}
	}
}

func writeBackupProgress(w io.Writer, views []backupProgressJSON) {
	if len(views) == 0 {
		cli.Printf(w, "no backup, verification or restore is running\n")
		return
	}
	t := cli.NewTable("OPERATION", "BACKUP", "TOPIC", "PHASE", "DONE", "TOTAL")
	for _, p := range views {
		total := "-"
		if p.TotalBytes > 0 {
			total = cli.KnownBytes(p.TotalBytes)
		}
		t.Row(p.Kind, p.BackupID, cli.Dash(p.Topic), p.Phase, cli.KnownBytes(p.DoneBytes), total)
	}
	t.Write(w)
}
