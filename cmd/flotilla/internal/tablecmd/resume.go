package tablecmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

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
				return a.Emit(tableToJSON(t), func(w io.Writer) { writeChanged(w, "resumed", t) })
			})
		},
	}
}
