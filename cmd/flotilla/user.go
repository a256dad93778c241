package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
)

type userJSON struct {
	Name       string   `json:"name"`
	Mechanisms []string `json:"mechanisms"`
}

func (a *app) userCommand() *cobra.Command {
	return groupOf(&cobra.Command{
		Use:   "user",
		Short: "Manage users and passwords",
		Long: `Manage users who authenticate with a password: through SASL on Kafka listeners (PLAIN,
SCRAM-SHA-256, SCRAM-SHA-512), or with --user on the command line.`,
		Example: "  flotilla user set alice < password.txt\n  flotilla user list\n  flotilla user delete alice",
	}, a.userListCommand(), a.userSetCommand(), a.userDeleteCommand())
}

func (a *app) userListCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List users and their authentication mechanisms",
		Example: "  flotilla user list -o json",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withAdmin(func(admin *client.Admin) error {
				list, err := admin.ListUsers(cmd.Context())
				if err != nil {
					return err
				}
				users := []userJSON{}
				for _, u := range list {
					users = append(users, userJSON(u))
				}
				return a.emit(users, func(w io.Writer) {
					t := newTable("USER", "MECHANISMS")
					for _, u := range users {
						t.row(u.Name, strings.Join(u.Mechanisms, ","))
					}
					t.write(w)
				})
			})
		},
	}
}

func (a *app) userSetCommand() *cobra.Command {
	var key bool
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create a user, or set its password",
		Long: `Create a user or change a password. The password is read from the first line of standard input, so
that it does not appear in the process list. Brokers receive only derived credentials.

--secret-key prints AWS credentials for the SQS listener. They are derived from the password and
cannot be retrieved later.`,
		Example: "  flotilla user set alice < password.txt\n  openssl rand -base64 24 | tee alice.txt | flotilla user set alice",
		Args:    exactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			password, err := firstLine(cmd.Context(), a.stdin)
			if errors.Is(err, context.Canceled) {
				return err
			}
			if err != nil {
				return withCode(exitUsage, fmt.Errorf("the password on standard input: %w", err))
			}
			return a.withAdmin(func(admin *client.Admin) error {
				secret, err := admin.SetPasswordAndKey(cmd.Context(), args[0], password)
				if err != nil || !key {
					return err
				}
				return a.emit(struct {
					ID     string `json:"access_key_id"`
					Secret string `json:"secret_access_key"`
				}{args[0], secret}, func(w io.Writer) {
					printf(w, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", args[0], secret)
				})
			})
		},
	}
	cmd.Flags().BoolVar(&key, "secret-key", false, "print the user's AWS credentials for the SQS listener")
	cliOnly(cmd, "secret-key")
	return cmd
}

// passwordMax is the longest password, in bytes.
const passwordMax = 4096

// firstLine reads a secret, without its line end.
func firstLine(ctx context.Context, r io.Reader) (string, error) {
	line, err := readLine(ctx, io.LimitReader(r, passwordMax+1))
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	line = strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r")
	switch {
	case line == "":
		return "", errors.New("it is empty")
	case len(line) > passwordMax:
		return "", fmt.Errorf("it has more than %d bytes", passwordMax)
	}
	return line, nil
}
