package groupcmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func deleteMemberCommand(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete-member GROUP MEMBER",
		Short: "Remove a dead member before its session expires",
		Long: `Remove a member from a group, by the member ID or instance ID that 'flotilla group describe' shows. The
group rebalances, and its committed offsets stay. A member that is still running joins again. Confirm
at the prompt, or pass --yes.`,
		Example: "  flotilla group delete-member billing worker-3 --yes",
		Args:    cli.ExactArgs("GROUP", "MEMBER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			group, name := args[0], args[1]
			if err := a.Confirm(cmd.Context(), yes, "remove member "+name+" from group "+group); err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				g, err := admin.DescribeGroup(cmd.Context(), group)
				if err != nil {
					return err
				}
				i := slices.IndexFunc(g.Members, func(m client.GroupMember) bool {
					return m.MemberID == name || name != "" && m.InstanceID == name
				})
				if i < 0 {
					return cli.WithCode(cli.ExitNotFound, fmt.Errorf("group %q has no member %q", group, name))
				}
				id := g.Members[i].MemberID
				if err := admin.RemoveMemberByID(cmd.Context(), group, id); err != nil {
					return err
				}
				return a.Emit(struct {
					Group   string `json:"group"`
					Removed string `json:"removed"`
				}{group, id}, func(w io.Writer) { cli.Printf(w, "removed member %s from group %s\n", id, group) })
			})
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cli.CLIOnly(cmd, "yes")
	return cmd
}
