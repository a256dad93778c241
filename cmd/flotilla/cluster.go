package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
)

func (a *app) clusterCommand() *cobra.Command {
	return groupOf(&cobra.Command{
		Use:     "cluster",
		Short:   "Look at the cluster, drain brokers, balance it, change settings",
		Example: "  flotilla cluster status\n  flotilla cluster decommission 4 --wait",
	}, a.clusterStatusCommand(), a.clusterClientsCommand(), a.clusterDiagnoseCommand(), a.decommissionCommand(),
		a.recommissionCommand(), a.rebalanceCommand(), a.electCommand(), a.clusterSettingsCommand())
}

func (a *app) clusterStatusCommand() *cobra.Command {
	var check bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show brokers, their state, and partitions with problems",
		Long: `Show brokers, their state, and partitions with problems.

With --check it exits with 7 if there is anything for an operator to do: a broker that failed or left, no controller, or
a partition with a problem. So it does while a broker is not ready or does not answer, and while what was on a lost disk
is rebuilt. Wait for it to succeed before you stop the next broker, or replace its disk.`,
		Example: "  flotilla cluster status\n  flotilla cluster status --check -o json >/dev/null && echo all well",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withAdmin(func(admin *client.Admin) error {
				s, err := a.clusterStatus(cmd.Context(), admin)
				if err != nil {
					return err
				}
				view := clusterToJSON(&s)
				if err := a.emit(view, func(w io.Writer) { writeCluster(w, view) }); err != nil {
					return err
				}
				if check && !view.healthy() {
					return withCode(exitUnhealthy, errors.New("the cluster is not healthy"))
				}
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&check, "check", false, "exit with 7 unless all is well")
	return cmd
}

func clusterToJSON(s *client.ClusterStatus) *clusterJSON {
	view := &clusterJSON{
		ClusterID: s.ClusterID, Controller: s.Controller, AnsweredBy: s.BrokerID, Version: s.Version, Topics: s.Topics,
		Partitions: s.Partitions,
		Brokers:    []brokerJSON{}, Problems: []partitionIssue{}, FeatureLevel: s.FeatureLevel,
		FeatureLevelHeldBy: s.FeatureLevelHeldBy, Warnings: s.Warnings,
	}
	for _, b := range s.Brokers {
		view.Brokers = append(view.Brokers, brokerJSON{
			ID: b.ID, State: string(b.State), GRPCAddress: b.GRPCAddress, PeerAddress: b.PeerAddress,
			GossipAddress: b.GossipAddress, Rack: b.Rack,
			Version: b.Version, Replicas: b.Replicas, Leaders: b.Leaders, Controller: b.Controller,
			MetadataVoter:  b.MetadataVoter,
			KafkaListeners: kafkaListeners(b.KafkaListeners),
		})
	}
	for _, p := range s.Problems {
		view.Problems = append(view.Problems, partitionIssue{Topic: p.Topic, Partition: p.Partition, Problem: p.Problem})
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
		return 0, usageErrorf("%q is no broker ID: it is a number, 0 or more", s)
	}
	return int32(id), nil
}

func (a *app) decommissionCommand() *cobra.Command {
	var wait, dryRun bool
	cmd := &cobra.Command{
		Use:   "decommission BROKER",
		Short: "Move everything away from a broker, so that it can be stopped for good",
		Long: `Move all replicas and leaderships away from a broker. The broker keeps running and serving while that goes on;
when its state is drained, it may be stopped for good. The replicas of a broker that is down already are rebuilt from
the others, at once. A drained broker that has stopped is forgotten, with its settings: a new machine may have its
number.

'recommission' takes a decommission back, also that of a forgotten broker, once it is started again on its data.

The command returns when the wish is recorded; with --wait, when the broker is drained (--timeout does not bound that).`,
		Example: "  flotilla cluster decommission 4 --dry-run\n  flotilla cluster decommission 4 --wait",
		Args:    exactArgs("BROKER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := brokerArg(args[0])
			if err != nil {
				return err
			}
			return a.withAdmin(func(admin *client.Admin) error {
				if dryRun {
					return a.planDecommission(cmd.Context(), admin, id)
				}
				return a.decommission(cmd.Context(), admin, id, wait)
			})
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "return when the broker is drained")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only say what would be moved, or why it cannot be")
	return cmd
}

// decommissionJSON is what 'decommission' prints. State is that of the broker; empty: it was not changed.
type decommissionJSON struct {
	Broker         int32  `json:"broker"`
	State          string `json:"state,omitempty"`
	ReplicasToMove int    `json:"replicasToMove"`
}

func (a *app) planDecommission(ctx context.Context, admin *client.Admin, id int32) error {
	n, err := admin.PlanDecommission(ctx, id)
	if err != nil {
		return err
	}
	return a.emit(decommissionJSON{Broker: id, ReplicasToMove: n}, func(w io.Writer) {
		fmt.Fprintf(w, "%s of broker %d would be moved to the others; nothing was changed (dry run)\n",
			count(n, "replica"), id)
	})
}

// drainPollInterval is how often decommission --wait asks how far it is.
const drainPollInterval = time.Second

func (a *app) decommission(ctx context.Context, admin *client.Admin, id int32, wait bool) error {
	left, err := admin.Decommission(ctx, id)
	if err != nil {
		return err
	}
	state := "draining"
	if wait {
		if err := a.waitDrained(ctx, admin, id); err != nil {
			return err
		}
		left, state = 0, "drained"
	}
	return a.emit(decommissionJSON{id, state, left}, func(w io.Writer) {
		if state == "drained" {
			fmt.Fprintf(w, "broker %d is drained: it may be stopped for good\n", id)
			return
		}
		fmt.Fprintf(w, "broker %d is draining: %s to move; see 'flotilla cluster status'\n", id, count(left, "replica"))
	})
}

func (a *app) waitDrained(ctx context.Context, admin *client.Admin, id int32) error {
	tick := time.NewTicker(drainPollInterval)
	defer tick.Stop()
	for shown := int32(-1); ; {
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
			if b.Replicas != shown {
				shown = b.Replicas
				fmt.Fprintf(a.stderr, "%s left on broker %d\n", count(int(shown), "replica"), id)
				if shown == 0 {
					fmt.Fprintln(a.stderr, "it still votes on the metadata, until the others are a quorum without it")
				}
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (a *app) recommissionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "recommission BROKER",
		Short: "Take a decommission back",
		Long: "Take a decommission back: the broker may get replicas again. What was moved away comes back with " +
			"'flotilla cluster rebalance'.",
		Example: "  flotilla cluster recommission 4",
		Args:    exactArgs("BROKER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := brokerArg(args[0])
			if err != nil {
				return err
			}
			return a.withAdmin(func(admin *client.Admin) error {
				if err := admin.Recommission(cmd.Context(), id); err != nil {
					return err
				}
				return a.emit(struct {
					Broker int32  `json:"broker"`
					State  string `json:"state"`
				}{id, "alive"}, func(w io.Writer) { fmt.Fprintf(w, "broker %d may hold replicas again\n", id) })
			})
		},
	}
}

func (a *app) rebalanceCommand() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Spread replicas and leaders evenly over the brokers, moving as little as possible",
		Long: `Spread replicas and leaders evenly over the brokers, moving as little as possible.

The command returns when the plan is recorded; the moves follow a few at a time, and 'flotilla cluster status' shows
them.`,
		Example: "  flotilla cluster rebalance --dry-run\n  flotilla cluster rebalance",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withAdmin(func(admin *client.Admin) error {
				plan, err := admin.Rebalance(cmd.Context(), dryRun)
				if err != nil {
					return err
				}
				view := &rebalanceJSON{DryRun: dryRun, Moves: []moveJSON{}, LeaderTransfers: plan.LeaderTransfers}
				for _, m := range plan.Moves {
					view.Moves = append(view.Moves, moveJSON{Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To})
				}
				return a.emit(view, func(w io.Writer) { writeRebalance(w, view) })
			})
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be moved")
	return cmd
}
