package tablecmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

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
