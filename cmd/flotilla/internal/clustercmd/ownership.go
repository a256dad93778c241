package clustercmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func takeOwnershipCommand(a *cli.App) *cobra.Command {
	action := func([]string) string { return "take ownership of the object store and fence its present owner" }
	var force bool
	cmd := a.Confirming(&cobra.Command{
		Use:   "take-ownership",
		Short: "Let a fenced cluster write to its object store again",
		Long: `Make this cluster the owner of its prefix in the object store. A cluster is fenced when a copy of it
has taken the prefix, when it runs on copied data directories, or when the owner object is missing.
Stop the other cluster first: this one will delete the objects that the other has uploaded.

The command is refused while the store lacks the cluster's tiered objects or backups, as it does if
--object-store is mistyped.`,
		Example: "  flotilla cluster take-ownership",
		Args:    cli.NoArgs,
	}, action, func(ctx context.Context, admin *client.Admin, _ []string) error {
		take := admin.TakeOwnership
		if force {
			take = admin.ForceOwnership
		}
		if err := take(ctx); err != nil {
			return err
		}
		return a.Emit(map[string]bool{"owner": true},
			func(w io.Writer) { cli.Printf(w, "this cluster owns its prefix in the object store\n") })
	})
	cmd.Flags().BoolVar(&force, "force", false, "take ownership although the store has lost the cluster's objects")
	cli.CLIOnly(cmd, "force")
	return cmd
}
