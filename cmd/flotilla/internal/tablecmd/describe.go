package tablecmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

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
