package securitycmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func userDeleteCommand(a *cli.App) *cobra.Command {
	var removeACLs bool
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a user",
		Long: `Delete a user. Its sessions end within two seconds, and the push subscriptions that it owns are paused.
Its RabbitMQ tags, permissions and limits are deleted too, even if it has no password.

The ACLs of User:NAME are kept, with a warning. They apply to a certificate, a token or a new user with that name.
--remove-acls removes them, both allow and deny entries. It also works if the user is already deleted.`,
		Example: "  flotilla user delete alice\n  flotilla user delete alice --remove-acls",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				return deleteUser(cmd.Context(), a, admin, args[0], removeACLs)
			})
		},
	}
	cmd.Flags().BoolVar(&removeACLs, "remove-acls", false, "also remove the user's ACLs")
	cli.CLIOnly(cmd, "remove-acls")
	return cmd
}

// deleteUser deletes the user first and its deny entries last, so that a failure in between grants nothing.
func deleteUser(ctx context.Context, a *cli.App, admin *client.Admin, name string, removeACLs bool) error {
	if name == "*" { // the ACLs of User:* are those of all users
		return reportDeleted(a, name, admin.DeleteUser(ctx, name))
	}
	principal := "User:" + name
	acls, err := admin.ListACLs(ctx, client.ACL{Principal: principal})
	if err != nil {
		return err
	}
	err = reportDeleted(a, name, admin.DeleteUser(ctx, name))
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == client.CodeUnknownUser && removeACLs && len(acls) > 0 {
		err = nil
	}
	if err != nil {
		return err
	}
	if removeACLs {
		return removeACLsOf(ctx, a, admin, principal)
	}
	if len(acls) == 0 {
		return nil
	}
	warning := fmt.Sprintf("%s still has %s, which a new user with that name would inherit; "+
		"to remove them, repeat the command with --remove-acls", principal, cli.Count(len(acls), "ACL"))
	if a.Output == cli.OutputJSON {
		return cli.WriteJSON(a.Stderr, map[string]string{"warning": warning})
	}
	cli.Printf(a.Stderr, "flotilla: warning: %s\n", warning)
	return nil
}

// reportDeleted says that the user is deleted, unless the deletion returned an error.
func reportDeleted(a *cli.App, name string, err error) error {
	if err != nil {
		return err
	}
	return a.Say(func(w io.Writer) { cli.Printf(w, "deleted user %s\n", name) })
}

func removeACLsOf(ctx context.Context, a *cli.App, admin *client.Admin, principal string) error {
	removed := []aclJSON{}
	for _, deny := range []bool{false, true} {
		list, err := admin.DeleteACLs(ctx, client.ACL{Principal: principal, Deny: deny})
		if err != nil {
			return fmt.Errorf("the user was deleted, but removing its ACLs failed: %w", err)
		}
		for _, e := range list {
			removed = append(removed, aclJSON(e))
		}
	}
	return a.Emit(removed, func(w io.Writer) {
		cli.Printf(w, "removed %s of %s\n", cli.Count(len(removed), "ACL"),
			principal)
	})
}
