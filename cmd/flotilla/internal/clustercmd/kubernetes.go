package clustercmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func KubernetesCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "kubernetes",
		Short:   "Commands that the Helm chart runs",
		Example: "  flotilla kubernetes check-scale --from 5 --to 3",
	}, checkScaleCommand(a), setRackCommand(a))
}

func checkScaleCommand(a *cli.App) *cobra.Command {
	var from, to int32
	var command string
	cmd := &cobra.Command{
		Use:   "check-scale",
		Short: "Check that a scale-down removes only drained brokers",
		Long: `Check that a StatefulSet, whose brokers have IDs from 0, can be scaled. The exit code is 5 if a broker
that would be removed is not drained. The cluster is contacted only for a scale-down, so the check
does not block other changes during an outage.`,
		Example: "  flotilla kubernetes check-scale --from 5 --to 3",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if from < 0 || to < 1 {
				return cli.UsageErrorf("--from must be 0 or greater, and --to 1 or greater")
			}
			if to >= from {
				return nil
			}
			err := a.WithAdmin(func(admin *client.Admin) error {
				s, err := clusterStatus(cmd.Context(), a, admin)
				if err != nil {
					return fmt.Errorf("cannot check that brokers are drained: %w", err)
				}
				return checkDrained(&s, from, to, command)
			})
			if err != nil {
				return fmt.Errorf("refusing to scale from %d to %s: %w", from, cli.Count(int(to), "broker"), err)
			}
			return nil
		},
	}
	cmd.Flags().Int32Var(&from, "from", 0, "current number of brokers; 0: not installed yet")
	cmd.Flags().Int32Var(&to, "to", 0, "new number of brokers")
	cmd.Flags().StringVar(&command, "cli", "flotilla", "command that runs the CLI, for the instructions in a refusal")
	return cmd
}

// checkDrained fails unless the brokers with IDs in [to, from) are drained or unregistered.
func checkDrained(s *client.ClusterStatus, from, to int32, command string) error {
	if s.Controller < 0 {
		return cli.WithCode(cli.ExitUnavailable,
			errors.New("the cluster has no controller, so its status may be out of date"))
	}
	var steps []string
	for _, b := range s.Brokers {
		if b.ID >= to && b.ID < from && b.State != client.BrokerDrained {
			steps = append(steps, fmt.Sprintf("  %s cluster decommission %d --wait", command, b.ID))
		}
	}
	if len(steps) == 0 {
		return nil
	}
	return cli.WithCode(cli.ExitRefused,
		fmt.Errorf("decommission %s first, then try again:\n%s", cli.Count(len(steps), "broker"),
			strings.Join(steps, "\n")))
}
