package schemacmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/schema/diff"
)

type schemaDiffJSON struct {
	Subject string      `json:"subject"`
	From    int32       `json:"from"`
	To      int32       `json:"to"`
	Lines   []diff.Line `json:"lines"`
}

func schemaDiffCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "diff SUBJECT",
		Short:   "Compare the texts of two versions",
		Example: "  flotilla schema diff orders-value --from 1\n  flotilla schema diff orders-value --from 1 --to 3",
		Args:    cli.ExactArgs("SUBJECT"),
	}
	from, to := client.LatestSchema, client.LatestSchema
	cmd.Flags().Var((*SchemaVersion)(&from), "from", "earlier version: a number, or latest; required")
	cmd.Flags().Var((*SchemaVersion)(&to), "to", "later version: a number, or latest")
	cli.CLIOnly(cmd, "from", "to")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("from") {
			return cli.UsageErrorf("--from is required")
		}
		return a.WithAdmin(func(admin *client.Admin) error {
			before, err := admin.SchemaVersion(cmd.Context(), args[0], from, false)
			if err != nil {
				return err
			}
			after, err := admin.SchemaVersion(cmd.Context(), args[0], to, false)
			if err != nil {
				return err
			}
			lines := diff.Schemas(before.Text, after.Text)
			view := schemaDiffJSON{after.Subject, before.Version, after.Version, cli.OrEmpty(lines)}
			return a.Emit(view, view.write)
		})
	}
	return cmd
}

func (d schemaDiffJSON) write(w io.Writer) {
	if len(d.Lines) == 0 {
		cli.Printf(w, "versions %d and %d have the same text\n", d.From, d.To)
	}
	for _, l := range d.Lines {
		cli.Printf(w, "%s\n", l.String())
	}
}
