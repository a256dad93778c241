package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/topiccmd"
)

func ClusterCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "cluster",
		Short:   "Inspect and manage the cluster",
		Example: "  flotilla cluster status\n  flotilla cluster decommission 4 --wait",
	}, clusterStatusCommand(a), clusterClientsCommand(a), clusterDiagnoseCommand(a), decommissionCommand(a),
		recommissionCommand(a), rebalanceCommand(a), topiccmd.ElectCommand(a), clusterSettingsCommand(a),
		takeOwnershipCommand(a), recoverCommand(a))
}

func clusterStatusCommand(a *cli.App) *cobra.Command {
	var check bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show brokers, their state, and partitions with problems",
		Long: `Show brokers, their state, and partitions with problems.

With --check, the exit code is 7 if a broker has failed, left, is not ready or does not respond, if
a broker is sick or set aside, if there is no controller, if a partition has a problem, or while a
lost disk is being rebuilt. Wait for the check to pass before you stop the next broker or replace
its disk.`,
		Example: "  flotilla cluster status\n  flotilla cluster status --check -o json >/dev/null && echo all well",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				s, err := clusterStatus(cmd.Context(), a, admin)
				if err != nil {
					return err
				}
				onlyStatus := isSetAside(&s, s.BrokerID) // that broker may refuse other requests
				s = majorityStatus(cmd.Context(), a, s)
				answers := askFailed(cmd.Context(), a, &s)
				findCutOff(&s, answers)
				view := ClusterToJSON(&s)
				view.markSilent(answers)
				if !onlyStatus {
					view.addStorage(cmd.Context(), admin)
					var wg sync.WaitGroup // both wait for an unresponsive broker
					wg.Go(func() { view.addDisks(cmd.Context(), admin) })
					view.addConcerns(cmd.Context(), admin)
					wg.Wait()
				}
				if err := a.Emit(view, func(w io.Writer) { WriteCluster(w, view) }); err != nil {
					return err
				}
				if check && !view.Healthy() {
					return cli.WithCode(cli.ExitUnhealthy, errors.New("the cluster is not healthy"))
				}
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&check, "check", false, "exit with code 7 if the cluster is unhealthy")
	return cmd
}

func ClusterToJSON(s *client.ClusterStatus) *ClusterJSON {
	view := &ClusterJSON{
		ClusterID: s.ClusterID, Controller: s.Controller, AnsweredBy: s.BrokerID, Version: s.Version, Topics: s.Topics,
		Partitions: s.Partitions, InternalTopics: s.InternalTopics, TenantTopics: s.TenantTopics,
		UnlistedPartitions: s.UnlistedPartitions,
		Brokers:            []brokerJSON{}, Problems: []PartitionIssue{}, FeatureLevel: s.FeatureLevel,
		FeatureLevelHeldBy: s.FeatureLevelHeldBy, Warnings: s.Warnings,
	}
	for _, b := range s.Brokers {
		view.Brokers = append(view.Brokers, brokerJSON{
			ID: b.ID, State: string(b.State), GRPCAddress: b.GRPCAddress, PeerAddress: b.PeerAddress,
			GossipAddress: b.GossipAddress, Rack: b.Rack,
			Version: b.Version, Replicas: b.Replicas, Leaders: b.Leaders, Controller: b.Controller,
			MetadataVoter:  b.MetadataVoter,
			KafkaListeners: kafkaListeners(b.KafkaListeners), Load: (*brokerLoadJSON)(b.Load),
		})
	}
	for _, p := range s.Problems {
		view.Problems = append(view.Problems, PartitionIssue{Topic: p.Topic, Partition: p.Partition, Problem: p.Problem})
	}
	return view
}

func kafkaListeners(list []client.KafkaListener) []listenerJSON {
	var out []listenerJSON
	for _, l := range list {
		out = append(out, listenerJSON{l.Name, l.Address})
	}
	return out
}

func brokerArg(s string) (int32, error) {
	id, err := strconv.ParseInt(s, 10, 32)
	if err != nil || id < 0 {
		return 0, cli.UsageErrorf("%q is not a broker ID: use a number, 0 or greater", s)
	}
	return int32(id), nil
}

func decommissionCommand(a *cli.App) *cobra.Command {
	var wait, dryRun bool
	cmd := &cobra.Command{
		Use:   "decommission BROKER",
		Short: "Drain a broker so that it can be removed",
		Long: `Move all replicas and leadership off a broker. The broker keeps serving meanwhile and can be removed
once its state is drained. If it is already down, its replicas are rebuilt from the other brokers
immediately. When a drained broker stops, it is unregistered with its settings, and its ID can be
reused.

'recommission' cancels a decommission. It also works for an unregistered broker that is restarted
with its data directory.

The command returns once the request is recorded. With --wait, it returns when the broker is
drained, regardless of --timeout.`,
		Example: "  flotilla cluster decommission 4 --dry-run\n  flotilla cluster decommission 4 --wait",
		Args:    cli.ExactArgs("BROKER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := brokerArg(args[0])
			if err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				if dryRun {
					return planDecommission(cmd.Context(), a, admin, id)
				}
				return decommission(cmd.Context(), a, admin, id, wait)
			})
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the broker is drained")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the plan without changing anything")
	return cmd
}

// decommissionJSON is what 'decommission' prints. State is that of the broker; empty: it was not changed.
type decommissionJSON struct {
	Broker         int32  `json:"broker"`
	State          string `json:"state,omitempty"`
	ReplicasToMove int    `json:"replicasToMove"`
}

func planDecommission(ctx context.Context, a *cli.App, admin *client.Admin, id int32) error {
	n, err := admin.PlanDecommission(ctx, id)
	if err != nil {
		return err
	}
	return a.Emit(decommissionJSON{Broker: id, ReplicasToMove: n}, func(w io.Writer) {
		fmt.Fprintf(w, "%s of broker %d would be moved to the others; nothing was changed (dry run)\n",
			cli.Count(n, "replica"), id)
	})
}

// drainPollInterval is how often decommission --wait asks how far it is.
const drainPollInterval = time.Second

func decommission(ctx context.Context, a *cli.App, admin *client.Admin, id int32, wait bool) error {
	left, err := admin.Decommission(ctx, id)
	if err != nil {
		return err
	}
	state := "draining"
	if wait {
		if err := waitDrained(ctx, a, admin, id, left); err != nil {
			return err
		}
		left, state = 0, "drained"
	}
	return a.Emit(decommissionJSON{id, state, left}, func(w io.Writer) {
		if state == "drained" {
			fmt.Fprintf(w, "broker %d is drained: it can be removed\n", id)
			return
		}
		fmt.Fprintf(w, "broker %d is draining: %s to move; see 'flotilla cluster status'\n", id, cli.Count(left, "replica"))
	})
}

// waitDrained shows how many of the broker's replicas have moved. toMove is their number at the start.
func waitDrained(ctx context.Context, a *cli.App, admin *client.Admin, id int32, toMove int) error {
	bar := a.NewProgress()
	defer bar.Stop()
	step := cli.Step{Label: fmt.Sprint("draining broker ", id), Noun: "replica", Total: int64(toMove)}
	for explained := false; ; {
		s, err := admin.Status(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(s.Brokers, func(b client.BrokerStatus) bool { return b.ID == id }) {
			// A broker that has just started may not know all the others. A decommission goes by the current metadata.
			if _, err := admin.Decommission(ctx, id); errors.Is(err, client.CodeUnknownBroker) {
				return nil // drained, stopped and forgotten
			} else if err != nil {
				return err
			}
		}
		for _, b := range s.Brokers {
			if b.ID != id {
				continue
			}
			if b.State == client.BrokerDrained {
				return nil
			}
			step.Total = max(step.Total, int64(b.Replicas))
			step.Done = step.Total - int64(b.Replicas)
			if b.Replicas == 0 && !explained && a.Output == cli.OutputText {
				explained = true
				fmt.Fprintf(bar, "broker %d remains a metadata voter until the other brokers form a quorum without it\n", id)
			}
		}
		bar.Set(step)
		if err := cli.Pause(ctx, drainPollInterval); err != nil {
			return err
		}
	}
}

func recommissionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "recommission BROKER",
		Short: "Cancel a decommission",
		Long: `Cancel a decommission, so that the broker can hold replicas again. Run 'flotilla cluster rebalance'
to move replicas back to it.`,
		Example: "  flotilla cluster recommission 4",
		Args:    cli.ExactArgs("BROKER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := brokerArg(args[0])
			if err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				if err := admin.Recommission(cmd.Context(), id); err != nil {
					return err
				}
				return a.Emit(struct {
					Broker int32  `json:"broker"`
					State  string `json:"state"`
				}{id, "alive"}, func(w io.Writer) { fmt.Fprintf(w, "broker %d may hold replicas again\n", id) })
			})
		},
	}
}

func rebalanceCommand(a *cli.App) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Balance replicas and leaders across brokers",
		Long: `Balance replicas and leaders across brokers with as few moves as possible.

The command returns once the plan is recorded. Replicas move a few at a time; 'flotilla cluster
status' shows the progress.`,
		Example: "  flotilla cluster rebalance --dry-run\n  flotilla cluster rebalance",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				plan, err := admin.Rebalance(cmd.Context(), dryRun)
				if err != nil {
					return err
				}
				view := &RebalanceJSON{DryRun: dryRun, Moves: []MoveJSON{}, LeaderTransfers: plan.LeaderTransfers}
				for _, m := range plan.Moves {
					view.Moves = append(view.Moves, MoveJSON{Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To})
				}
				return a.Emit(view, func(w io.Writer) { WriteRebalance(w, view) })
			})
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the plan without changing anything")
	return cmd
}
