package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/brokercmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func BackupCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "backup",
		Short: "Create, verify and restore backups",
		Long: `Manage backups in the brokers' object store. These commands wait until their work is done; --timeout
limits only the search for a broker. To restore a whole cluster, start new brokers with
--restore-from.

BACKUP is an ID, 'latest' for this cluster's newest backup, or 'latest:CLUSTER-ID' for that of
another cluster. If a backup lacks records because a tiered object was missing, create, verify and
restore do their work, name the gaps, and exit with code 6.`,
		Example: "  flotilla backup create\n  flotilla backup restore latest orders orders-restored",
	}, backupCreateCommand(a), backupListCommand(a), backupVerifyCommand(a), backupDeleteCommand(a),
		backupRestoreCommand(a), backupStatusCommand(a), resumeRetentionCommand(a))
}

func backupCreateCommand(a *cli.App) *cobra.Command {
	var opts client.BackupOptions
	cmd := &cobra.Command{
		Use:     "create",
		Short:   "Take a consistent backup of the cluster",
		Example: "  flotilla backup create -o json | jq -r .id",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				stop := watchBackup(cmd.Context(), a, admin, "backing up",
					func(p client.BackupProgress) bool { return p.Kind == "create" })
				b, err := admin.CreateBackup(cmd.Context(), opts)
				stop()
				if err != nil {
					return err
				}
				return emitBackup(a, "created", b)
			})
		},
	}
	cmd.Flags().BoolVar(&opts.Full, "full", false, "reuse nothing that earlier backups uploaded")
	return cmd
}

// backupReader is a cluster, or an object store without one.
type backupReader interface {
	ListBackups(context.Context) ([]client.Backup, error)
	VerifyBackup(ctx context.Context, id string) (client.Backup, error)
}

type clusterReader struct {
	*client.Admin
	app *cli.App
}

func (r clusterReader) VerifyBackup(ctx context.Context, id string) (client.Backup, error) {
	stop := watchBackup(ctx, r.app, r.Admin, "verifying", func(p client.BackupProgress) bool {
		return p.Kind == "verify" && (p.BackupID == id || strings.HasPrefix(id, client.LatestBackup))
	})
	defer stop()
	return r.Admin.VerifyBackup(ctx, id)
}

type storeReader struct {
	store broker.ObjectStoreConfig
	app   *cli.App
}

func (r storeReader) ListBackups(ctx context.Context) (out []client.Backup, _ error) {
	list, err := r.store.ListBackups(ctx)
	for _, b := range list {
		out = append(out, client.Backup(b))
	}
	return out, err
}

func (r storeReader) VerifyBackup(ctx context.Context, id string) (client.Backup, error) {
	bar := r.app.NewProgress()
	defer bar.Stop()
	b, err := r.store.VerifyBackupWithProgress(ctx, id,
		func(done, total int64) { bar.Set(cli.Step{Label: "verifying", Done: done, Total: total}) })
	return client.Backup(b), err
}

// readingBackups completes a command that reads from --object-store, or else through the cluster.
func readingBackups(
	a *cli.App, cmd *cobra.Command, run func(context.Context, backupReader, []string) error,
) *cobra.Command {
	var store broker.ObjectStoreConfig
	brokercmd.RegisterObjectStore(cmd.Flags(), &store, "ask the cluster")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if store == (broker.ObjectStoreConfig{}) {
			return a.WithAdmin(func(admin *client.Admin) error { return run(cmd.Context(), clusterReader{admin, a}, args) })
		}
		err := run(cmd.Context(), storeReader{store, a}, args)
		if errors.Is(err, broker.ErrConfig) {
			return cli.WithCode(cli.ExitUsage, err)
		}
		return err
	}
	return cmd
}

func backupListCommand(a *cli.App) *cobra.Command {
	return readingBackups(a, &cobra.Command{
		Use:     "list",
		Short:   "List the backups in the object store, oldest first",
		Example: "  flotilla backup list\n  flotilla backup list --object-store file:///mnt/flotilla",
		Args:    cli.NoArgs,
	}, func(ctx context.Context, r backupReader, _ []string) error {
		list, err := r.ListBackups(ctx)
		if err != nil {
			return err
		}
		views := make([]BackupJSON, len(list))
		for i, b := range list {
			views[i] = backupToJSON(b)
		}
		return a.Emit(views, func(w io.Writer) { writeBackups(w, views) })
	})
}

func backupVerifyCommand(a *cli.App) *cobra.Command {
	return readingBackups(a, &cobra.Command{
		Use:     "verify BACKUP",
		Short:   "Read and check every object of a backup",
		Example: "  flotilla backup verify latest\n  flotilla backup verify latest --object-store file:///mnt/flotilla",
		Args:    cli.ExactArgs("BACKUP"),
	}, func(ctx context.Context, r backupReader, args []string) error {
		b, err := r.VerifyBackup(ctx, args[0])
		if err != nil {
			return err
		}
		return emitBackup(a, "verified", b)
	})
}

func backupDeleteCommand(a *cli.App) *cobra.Command {
	action := func(args []string) string { return "delete backup " + args[0] }
	return a.Confirming(&cobra.Command{
		Use:     "delete BACKUP",
		Short:   "Delete a backup, and the objects that only it needs",
		Example: `  flotilla backup delete "$(flotilla backup list -o json | jq -r '.[0].id')"`,
		Args:    cli.ExactArgs("BACKUP"),
	}, action, func(ctx context.Context, admin *client.Admin, args []string) error {
		if err := admin.DeleteBackup(ctx, args[0]); err != nil {
			return err
		}
		return a.Emit(map[string]string{"deleted": args[0]},
			func(w io.Writer) { cli.Printf(w, "deleted backup %s\n", args[0]) })
	})
}

func backupRestoreCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "restore BACKUP TOPIC NEW-TOPIC",
		Short:   "Restore one topic under a new name, with retention paused",
		Example: "  flotilla backup restore latest orders orders-restored",
		Args:    cli.ExactArgs("BACKUP", "TOPIC", "NEW-TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				stop := watchBackup(cmd.Context(), a, admin, "restoring",
					func(p client.BackupProgress) bool { return p.Kind == "restore" && p.Topic == args[2] })
				b, err := admin.RestoreTopicFrom(cmd.Context(), args[0], args[1], args[2])
				stop()
				if err != nil {
					return err
				}
				return emitRestored(a, args[1], args[2], b)
			})
		},
	}
}

func resumeRetentionCommand(a *cli.App) *cobra.Command {
	var topic string
	scope := func() string { return cmp.Or(topic, "the whole cluster") }
	action := func([]string) string { return "resume retention and delete the expired data of " + scope() }
	return a.Confirming(&cobra.Command{
		Use:   "resume-retention [TOPIC]",
		Short: "Resume retention and expiry after a restore or recovery",
		Long: `Resume retention and expiry for a restored topic, or for the whole cluster. Restored data that is
older than its retention is then deleted, so check the settings first.`,
		Example: "  flotilla backup resume-retention orders-restored\n  flotilla backup resume-retention",
		Args: func(_ *cobra.Command, args []string) error {
			if topic = cmp.Or(args...); len(args) > 1 || len(args) == 1 && topic == "" {
				return cli.UsageErrorf("give one topic, or no argument for the whole cluster")
			}
			return nil
		},
	}, action, func(ctx context.Context, admin *client.Admin, _ []string) error {
		if err := admin.ResumeRetention(ctx, topic); err != nil {
			return err
		}
		return a.Emit(map[string]bool{"resumed": true},
			func(w io.Writer) { cli.Printf(w, "resumed retention for %s\n", scope()) })
	})
}
