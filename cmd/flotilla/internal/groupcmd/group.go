package groupcmd

import (
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

func GroupCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "group",
		Short: "Manage consumer groups",
		Example: "  flotilla group describe billing\n  flotilla group reset-offsets billing --topics orders --to " +
			"time:2026-01-31T00:00:00Z --execute",
	}, groupListCommand(a), groupDescribeCommand(a), groupDeleteCommand(a), groupResetCommand(a))
}

func groupListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List consumer groups",
		Example: "  flotilla group list\n  flotilla group list -o json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ListGroups(cmd.Context())
				if err != nil {
					return err
				}
				groups := make([]GroupSummaryJSON, len(list))
				for i, g := range list {
					groups[i] = GroupSummaryJSON{Group: g.Group, State: g.State, ProtocolType: g.ProtocolType, Members: g.Members,
						Coordinator: g.Coordinator, Type: g.Type}
				}
				return a.Emit(groups, func(w io.Writer) { WriteGroupList(w, groups) })
			})
		},
	}
}

func groupDescribeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "describe GROUP",
		Short:   "Show a group's members, assignments, committed offsets and lag",
		Example: "  flotilla group describe billing\n  flotilla group describe billing -o json | jq '[.offsets[].lag] | add'",
		Args:    cli.ExactArgs("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				g, err := admin.DescribeGroup(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				view := GroupToJSON(&g)
				view.Blockers = findBlockers(cmd.Context(), admin, &g)
				return a.Emit(view, func(w io.Writer) { WriteGroup(w, view) })
			})
		},
	}
}

func GroupToJSON(g *client.GroupDescription) *GroupJSON {
	view := &GroupJSON{
		Group: g.Group, State: g.State, ProtocolType: g.ProtocolType, Strategy: g.Protocol, Generation: g.Generation,
		Coordinator: g.Coordinator.Address, Members: []groupMemberJSON{}, Offsets: []groupOffsetJSON{}, Type: g.Type,
	}
	for _, m := range g.Members {
		member := groupMemberJSON{
			MemberID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, ClientHost: m.ClientHost,
			SessionTimeoutMs: m.SessionTimeout.Milliseconds(), Topics: cli.OrEmpty(m.Topics), Assignment: []topicPartitionJSON{},
		}
		for _, tp := range m.Assignment {
			member.Assignment = append(member.Assignment, topicPartitionJSON{Topic: tp.Topic, Partition: tp.Partition})
		}
		view.Members = append(view.Members, member)
	}
	for _, o := range g.Offsets {
		view.Offsets = append(view.Offsets, groupOffsetJSON{
			Topic: o.Topic, Partition: o.Partition, Committed: o.CommittedOffset, LogStart: o.LogStartOffset,
			HighWatermark: o.HighWatermark,
			Lag:           o.Lag, LagTimeMs: o.LagTime.Milliseconds(), MemberID: o.MemberID, Metadata: o.Metadata,
			CommitTimeMs: cli.MillisOf(o.CommitTime),
		})
	}
	return view
}

func groupDeleteCommand(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete GROUP",
		Short: "Delete an empty group and its committed offsets",
		Long: `Delete a group that has no members, and its committed offsets. This cannot be undone. Confirm at the
prompt, or pass --yes.`,
		Example: "  flotilla group delete billing --yes",
		Args:    cli.ExactArgs("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.Confirm(cmd.Context(), yes, "delete group "+args[0]+" with its committed offsets"); err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				if err := admin.DeleteGroup(cmd.Context(), args[0]); err != nil {
					return err
				}
				return a.Emit(struct {
					Deleted string `json:"deleted"`
				}{args[0]}, func(w io.Writer) { cli.Printf(w, "deleted group %s\n", args[0]) })
			})
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cli.CLIOnly(cmd, "yes")
	return cmd
}

type resetOptions struct {
	topics     []string
	partitions []int32
	to         string
	execute    bool
}

func groupResetCommand(a *cli.App) *cobra.Command {
	var o resetOptions
	cmd := &cobra.Command{
		Use:   "reset-offsets GROUP",
		Short: "Reset the committed offsets of an empty group",
		Long: `Reset the committed offsets of a group that has no members.

Without --execute, this is a dry run. Without --topics, it applies to all topics for which the group
has offsets. New offsets are clamped to the range of the log. For a subscription or a share group,
use 'flotilla topic reset-reader'.`,
		Example: `  flotilla group reset-offsets billing --to earliest
  flotilla group reset-offsets billing --topics orders --to time:2026-01-31T00:00:00Z --execute
  flotilla group reset-offsets billing --topics orders --partitions 3 --to offset:1200 --execute
  flotilla group reset-offsets billing --to shift:-100 --execute`,
		Args: cli.ExactArgs("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.RefuseEmpty(cmd, "topics"); err != nil {
				return err
			}
			recordcmd.WarnAboutTime(a, "--to", o.to)
			req, err := o.request(args[0])
			if err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ResetOffsets(cmd.Context(), req)
				if err != nil {
					return err
				}
				if len(list) == 0 && len(req.Topics) == 0 {
					return fmt.Errorf("%q has no committed offsets, so nothing was reset: name the topics of a consumer "+
						"group with --topics, or use 'flotilla topic reset-reader' for a subscription", req.Group)
				}
				return EmitResets(a, list, o.execute)
			})
		},
	}
	fs := cmd.Flags()
	fs.StringSliceVar(&o.topics, "topics", nil, "only these topics")
	fs.Int32SliceVarP(&o.partitions, "partitions", "p", nil, "only these partitions, of the one topic given")
	fs.StringVar(&o.to, "to", "",
		"target: earliest, latest, offset:N, time:T (date, -1h or Unix ms), or shift:N (may be negative)")
	fs.BoolVar(&o.execute, "execute", false, "apply the reset; the default is a dry run")
	cli.CLIOnly(cmd, "execute", "to")
	return cmd
}

func (o *resetOptions) request(group string) (client.ResetRequest, error) {
	req := client.ResetRequest{Group: group, Topics: o.topics, DryRun: !o.execute}
	if len(o.partitions) > 0 && len(o.topics) != 1 {
		return req, cli.UsageErrorf("--partitions needs exactly one topic in --topics")
	}
	for _, p := range o.partitions {
		req.Partitions = append(req.Partitions, client.TopicPartition{Topic: o.topics[0], Partition: p})
	}
	to, err := parseResetTo(o.to)
	req.To = to
	return req, err
}

func parseResetTo(s string) (client.ResetTo, error) {
	if name, n, _ := recordcmd.CutKeyword(s); name == "shift" {
		shift, err := strconv.ParseInt(n, 10, 64)
		if err != nil {
			return client.ResetTo{}, cli.UsageErrorf("--to %s: %q is not a number", s, n)
		}
		return client.ByShift(shift), nil
	}
	start, err := recordcmd.ParseFrom(s)
	if err != nil || start.Kind == recordcmd.StartLast {
		return client.ResetTo{}, cli.UsageErrorf("--to %q: use earliest, latest, offset:N, time:T or shift:N", s)
	}
	return client.ToPosition(start.Position()), nil
}

// EmitResets reports the offsets of a reset or of its dry run.
func EmitResets(a *cli.App, list []client.OffsetReset, executed bool) error {
	resets := make([]OffsetResetJSON, len(list))
	for i, r := range list {
		resets[i] = OffsetResetJSON{Topic: r.Topic, Partition: r.Partition, From: r.From, To: r.To}
	}
	return a.Emit(struct {
		Executed bool              `json:"executed"`
		Resets   []OffsetResetJSON `json:"resets"`
	}{executed, resets}, func(w io.Writer) {
		WriteResets(w, resets, executed)
		if executed {
			cli.Printf(w, "reset the offsets of %s\n", cli.Count(len(resets), "partition"))
		}
	})
}
