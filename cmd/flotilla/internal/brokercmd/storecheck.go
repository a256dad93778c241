package brokercmd

import (
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

const storeCheckLong = `Try each operation that brokers need on an object store, and name the permissions that are
missing. No cluster is needed, and a running one is not affected. The command uploads about 16 MiB
under a new prefix, check-RANDOM/, and deletes it again. --timeout applies to each operation.

Without --object-store, the store is that of 'flotilla broker' in the configuration file and the
environment. Run the command where a broker runs, so that it has the same identity and network.

The exit code is 7 if an operation fails, and 4 if the store does not answer.`

// ObjectStoreCommand groups the commands that use an object store without a cluster.
func ObjectStoreCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "object-store",
		Short:   "Check an object store",
		Example: "  flotilla object-store check --config /etc/flotilla.yaml",
	}, storeCheckCommand(a))
}

func storeCheckCommand(a *cli.App) *cobra.Command {
	var store broker.ObjectStoreConfig
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Try each operation that brokers need, and name missing permissions",
		Long:  storeCheckLong,
		Example: "  flotilla object-store check --config /etc/flotilla.yaml\n" +
			"  flotilla object-store check --object-store s3://my-bucket/production --object-store-credentials auto",
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if store.URL == "" {
				if err := useBrokerStore(cmd); err != nil {
					return cli.WithCode(cli.ExitUsage, err)
				}
			}
			check, err := store.Check(cmd.Context(), a.Timeout)
			if check.Steps == nil { // the flags, or the files that they name, are wrong
				return cli.WithCode(cli.ExitUsage, err)
			}
			return errors.Join(a.Emit(check, func(w io.Writer) { writeStoreCheck(w, check) }), verdict(check, err))
		},
	}
	RegisterObjectStore(cmd.Flags(), &store, "the broker's setting")
	return cmd
}

func useBrokerStore(cmd *cobra.Command) error {
	brokerCmd, _, err := cmd.Root().Find([]string{"broker"})
	if err != nil {
		return err
	}
	return cli.BorrowSettings(cmd, brokerCmd, cli.Environ())
}

func verdict(check broker.StoreCheck, interrupted error) error {
	switch {
	case interrupted != nil || check.OK:
		return interrupted
	case check.Steps[0].Cause == "unreachable":
		return cli.WithCode(cli.ExitUnavailable, errors.New("the object store is unreachable"))
	}
	return cli.WithCode(cli.ExitUnhealthy, errors.New("brokers cannot use the object store"))
}

func writeStoreCheck(w io.Writer, check broker.StoreCheck) {
	table := cli.NewTable("OPERATION", "RESULT", "DETAIL")
	var advice []string
	for _, s := range check.Steps {
		table.Row(s.Operation, s.Result, s.Detail)
		line := s.Advice
		if len(s.Permissions) > 0 {
			line += "; " + s.Operation + " needs " + strings.Join(s.Permissions, ", ")
		}
		if line != "" && !slices.Contains(advice, line) {
			advice = append(advice, line)
		}
	}
	table.Write(w)
	for _, line := range advice {
		cli.Printf(w, "problem: %s\n", line)
	}
	for _, name := range check.Left {
		cli.Printf(w, "warning: could not delete the scratch object %s\n", name)
	}
}
