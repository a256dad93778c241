package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

func topicReassignCommand(a *cli.App) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:   "reassign [TOPIC/PARTITION=BROKER,... | TOPIC/PARTITION=cancel]...",
		Short: "Reassign partition replicas, or list reassignments",
		Long: `Reassign partitions to the given brokers. The first broker becomes the preferred leader, and the
number of replicas can change. Replicas move in the background. Without arguments, the command lists
reassignments in progress. 'cancel' restores the previous assignment. Automatic rebalancing skips
reassigned partitions; 'flotilla cluster rebalance' does not.

Without other arguments, --wait shows a progress bar until no reassignment is left, regardless of
--timeout.`,
		Example: `  flotilla topic reassign orders/0=4,5,6 orders/1=5,6,4
  flotilla topic reassign
  flotilla topic reassign --wait
  flotilla topic reassign orders/0=cancel`,
		RunE: func(cmd *cobra.Command, args []string) error {
			targets, err := parseTargets(args)
			if err != nil {
				return err
			}
			if wait && len(targets) > 0 {
				return cli.UsageErrorf("--wait takes no partitions: reassign them first, and then wait")
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				if len(targets) == 0 {
					list, err := reassignments(cmd.Context(), a, admin, wait)
					if err != nil {
						return err
					}
					moves := toMoves(list)
					return a.Emit(moves, func(w io.Writer) { writeMoves(w, moves) })
				}
				errs, err := admin.Reassign(cmd.Context(), targets)
				if err != nil {
					return err
				}
				return reportReassigned(a, targets, errs)
			})
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until no partition is being reassigned")
	cli.CLIOnly(cmd, "wait")
	return cmd
}

// reassignments lists the running reassignments. With wait, it shows their progress until the list is empty.
func reassignments(ctx context.Context, a *cli.App, admin *client.Admin, wait bool) ([]client.Reassignment, error) {
	bar := a.NewProgress()
	defer bar.Stop()
	for most := 0; ; {
		list, err := admin.Reassignments(ctx)
		if err != nil || !wait || len(list) == 0 {
			return list, err
		}
		most = max(most, len(list))
		bar.Set(cli.Step{Label: "reassigning", Noun: "partition", Done: int64(most - len(list)), Total: int64(most)})
		if err := cli.Pause(ctx, time.Second); err != nil {
			return nil, err
		}
	}
}

// reportReassigned prints the targets that were taken, and returns the errors of the others.
func reportReassigned(a *cli.App, targets []client.PartitionTarget, errs []error) error {
	var taken []partitionName
	for i, t := range targets {
		if errs[i] == nil {
			taken = append(taken, partitionName{t.Topic, t.Partition})
		}
	}
	refused := errors.Join(errs...)
	if len(taken) == 0 {
		return refused
	}
	return errors.Join(refused, a.Emit(struct {
		Taken      int             `json:"taken"`
		Partitions []partitionName `json:"partitions"`
	}{len(taken), taken}, func(w io.Writer) {
		if refused != nil {
			for _, p := range taken {
				fmt.Fprintf(w, "%s/%d\n", p.Topic, p.Partition)
			}
		}
		fmt.Fprintf(w, "accepted new assignments for %s; 'flotilla topic reassign --wait' shows the progress\n",
			cli.Count(len(taken), "partition"))
	}))
}

// parseTargets reads orders/3=4,5,6 and orders/3=cancel.
func parseTargets(args []string) ([]client.PartitionTarget, error) {
	var out []client.PartitionTarget
	for _, arg := range args {
		name, brokers, ok := strings.Cut(arg, "=")
		if !ok {
			return nil, cli.UsageErrorf("%q is not TOPIC/PARTITION=BROKER,BROKER,... or TOPIC/PARTITION=cancel", arg)
		}
		tp, err := parsePartition(name)
		if err != nil {
			return nil, cli.UsageErrorf("%q: %v", arg, err)
		}
		t := client.PartitionTarget{TopicPartition: tp, Cancel: brokers == "cancel"}
		if t.Replicas, err = input.BrokerIDs(brokers); err != nil && !t.Cancel {
			return nil, cli.UsageErrorf("%q: %v", arg, err)
		}
		out = append(out, t)
	}
	return out, nil
}

// parsePartition reads orders/3.
func parsePartition(name string) (client.TopicPartition, error) {
	slash := strings.LastIndex(name, "/")
	n, err := strconv.ParseInt(name[slash+1:], 10, 32)
	if slash < 1 || err != nil || n < 0 {
		return client.TopicPartition{}, cli.UsageErrorf("%q is not TOPIC/PARTITION, such as orders/3", name)
	}
	return client.TopicPartition{Topic: topicname.Stored(name[:slash]), Partition: int32(n)}, nil
}

type reassignmentJSON struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	Adding    []int32 `json:"adding"`
	Removing  []int32 `json:"removing"`
}

func toMoves(list []client.Reassignment) []reassignmentJSON {
	out := make([]reassignmentJSON, len(list))
	for i, r := range list {
		out[i] = reassignmentJSON{Topic: r.Topic, Partition: r.Partition, Replicas: nonNil(r.Replicas),
			Adding: nonNil(r.Adding), Removing: nonNil(r.Removing)}
	}
	return out
}

func nonNil(list []int32) []int32 {
	if list == nil {
		return []int32{}
	}
	return list
}

func writeMoves(w io.Writer, moves []reassignmentJSON) {
	if len(moves) == 0 {
		fmt.Fprintln(w, "no partition is being reassigned")
		return
	}
	for _, m := range moves {
		fmt.Fprintf(w, "%s/%d: replicas on %v, adding %v, removing %v\n", m.Topic, m.Partition, m.Replicas,
			m.Adding, m.Removing)
	}
}
