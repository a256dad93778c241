package tablecmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TableCommand returns flotilla table.
func TableCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "table",
		Short: "Manage the Iceberg tables of topics",
		Long: `Manage the Iceberg tables of topics. The topic setting iceberg.mode creates a table:

  raw     the value is one column of bytes
  schema  columns from the schema that each record names
  latest  plain JSON, with columns from the subject's latest schema

A table has the name of its topic, and stays when the topic is deleted or has iceberg.mode=off. It is
also a reader of the topic: 'flotilla topic pause-reader TOPIC TOPIC --kind iceberg-table' pauses it.`,
		Example: `  flotilla topic alter orders --set iceberg.mode=schema
  flotilla table list
  flotilla table describe orders`,
	}, listCommand(a), describeCommand(a), resumeCommand(a), dropCommand(a))
}

func listCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the tables, with their states and sizes",
		Long: `List the tables of the topics that you may describe.

ERROR ROWS counts the records that could not be decoded. MISSED counts the offsets that were deleted
from the log before the table had them.`,
		Example: "  flotilla table list\n  flotilla table list -o json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ListTables(cmd.Context())
				if err != nil {
					return err
				}
				return a.Emit(listToJSON(list), func(w io.Writer) { writeList(w, list.Tables) })
			})
		},
	}
}

func describeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "describe TOPIC",
		Short: "Show a table's state, lag, location and name in SQL",
		Long: `Show the table of a topic. The lag counts the offsets that the table has yet to commit. The last error
is that of the newest error row, and is shown only if you may read the topic.`,
		Example: "  flotilla table describe orders\n  flotilla table describe orders -o json | jq .lag",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				t, err := admin.DescribeTable(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return a.Emit(tableToJSON(t), func(w io.Writer) { writeTable(w, t) })
			})
		},
	}
}

func resumeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "resume TOPIC",
		Short: "Let a stopped or paused table continue",
		Long: `Let a stopped or paused table continue. The brokers compare the table with the log again, and stop it
again if they differ. If another cluster has written a table in an external catalog, this one takes it
over, so stop that cluster first.`,
		Example: "  flotilla table resume orders",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				t, err := admin.ResumeTable(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return a.Emit(tableToJSON(t), func(w io.Writer) {
					cli.Printf(w, "resumed the table of topic %s; its state is %s\n", t.Topic, t.State)
				})
			})
		},
	}
}

func dropCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drop TOPIC",
		Short: "Remove a table from its catalog, and delete its files",
		Long: `Remove a table from its catalog, and delete its files. The topic and its records stay. Confirm at the
prompt, or pass --yes.

If the topic still has iceberg.mode, a new table begins, which can get only the records that the log
still has. To be left without a table, set iceberg.mode=off first.`,
		Example: `  flotilla topic alter orders --set iceberg.mode=off
  flotilla table drop orders --yes
  flotilla table drop invoices --keep-files --yes`,
		Args: cli.ExactArgs("TOPIC"),
	}
	keepFiles := cmd.Flags().Bool("keep-files", false, "leave the table's files in the store")
	cli.CLIOnly(cmd, "keep-files")
	action := func(args []string) string {
		if *keepFiles {
			return fmt.Sprintf("drop the table of topic %q and keep its files", args[0])
		}
		return fmt.Sprintf("drop the table of topic %q and delete its files", args[0])
	}
	return a.Confirming(cmd, action, func(ctx context.Context, admin *client.Admin, args []string) error {
		if err := admin.DropTable(ctx, args[0], *keepFiles); err != nil {
			return err
		}
		dropped := droppedJSON{Topic: args[0], Result: "dropped", KeepFiles: *keepFiles}
		return a.Emit(dropped, func(w io.Writer) { writeDropped(w, dropped) })
	})
}
