package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
)

func (a *app) userDeleteCommand() *cobra.Command {
	var removeACLs bool
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a user",
		Long: `Delete a user. Its sessions end within two seconds, and the push subscriptions that it owns are paused.

The ACLs of User:NAME are kept, with a warning. They apply to a certificate, a token or a new user with that name.
--remove-acls removes them, both allow and deny entries. It also works if the user is already deleted.`,
		Example: "  flotilla user delete alice\n  flotilla user delete alice --remove-acls",
		Args:    exactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withAdmin(func(admin *client.Admin) error {
				return a.deleteUser(cmd.Context(), admin, args[0], removeACLs)
			})
		},
	}
	cmd.Flags().BoolVar(&removeACLs, "remove-acls", false, "also remove the user's ACLs")
	cliOnly(cmd, "remove-acls")
	return cmd
}

// deleteUser deletes the user first and its deny entries last, so that a failure in between grants nothing.
func (a *app) deleteUser(ctx context.Context, admin *client.Admin, name string, removeACLs bool) error {
	if name == "*" { // the ACLs of User:* are those of all users
		return admin.DeleteUser(ctx, name)
	}
	principal := "User:" + name
	acls, err := admin.ListACLs(ctx, client.ACL{Principal: principal})
	if err != nil {
		return err
	}
	err = admin.DeleteUser(ctx, name)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == client.CodeUnknownUser && removeACLs && len(acls) > 0 {
		err = nil
	}
	if err != nil {
		return err
	}
	if removeACLs {
		return a.removeACLsOf(ctx, admin, principal)
	}
	if len(acls) == 0 {
		return nil
	}
	warning := fmt.Sprintf("%s still has %s, which a new user with that name would inherit; "+
		"to remove them, repeat the command with --remove-acls", principal, count(len(acls), "ACL"))
	if a.output == outputJSON {
		return writeJSON(a.stderr, map[string]string{"warning": warning})
	}
	printf(a.stderr, "flotilla: warning: %s\n", warning)
	return nil
}

func (a *app) removeACLsOf(ctx context.Context, admin *client.Admin, principal string) error {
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
	return a.emit(removed, func(w io.Writer) { printf(w, "removed %s of %s\n", count(len(removed), "ACL"), principal) })
}
