package tablecmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func pauseCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "pause TOPIC",
		Short: "Stop the commits to a table until it is resumed",
		Long: `Stop the commits to a table until 'flotilla table resume'. Queries still get the rows that it has.

Retention and compaction wait for a paused table, so its topic grows. With iceberg.max.backlog.bytes,
iceberg.backlog.policy applies beyond that limit.`,
		Example: "  flotilla table pause orders",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				t, err := admin.PauseTable(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return a.Emit(tableToJSON(t), func(w io.Writer) { writeChanged(w, "paused", t) })
			})
		},
	}
}
