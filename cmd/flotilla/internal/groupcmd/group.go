package groupcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
	"github.com/flotilla-log/flotilla/proto/replay"
	"github.com/flotilla-log/flotilla/proto/units"
)

func GroupCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "group",
		Short: "Manage consumer groups",
		Example: "  flotilla group describe billing\n  flotilla group reset-offsets billing --topics orders --to " +
			"time:2026-01-31T00:00:00Z --execute",
	}, groupListCommand(a), groupDescribeCommand(a), groupDeleteCommand(a), groupResetCommand(a), deleteMemberCommand(a))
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

	target client.ResetTo
	sought time.Time     // zero unless the target is a time
	asked  replay.Target // the offset or the shift
}

func groupResetCommand(a *cli.App) *cobra.Command {
	var o resetOptions
	cmd := &cobra.Command{
		Use:   "reset-offsets GROUP",
		Short: "Reset the committed offsets of an empty group",
		Long: `Reset the committed offsets of a group that has no members.

Without --execute, this is a dry run. It works while the group runs, and shows the timestamp of the
record at each new offset. Without --topics, the reset applies to all partitions of the topics in which
the group has offsets. A shift leaves out partitions without an offset. A time without a zone is UTC.
New offsets are clamped to the range of the log. For a subscription or a share group,
use 'flotilla topic reset-reader'.`,
		Example: `  flotilla group reset-offsets billing --to earliest
  flotilla group reset-offsets billing --topics orders --to time:2026-01-31T00:00:00Z --execute
  flotilla group reset-offsets billing --topics orders --to 3@1200 --execute
  flotilla group reset-offsets billing --topics orders --partitions 3 --to shift:1 --execute`,
		Args: cli.ExactArgs("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.RefuseEmpty(cmd, "topics"); err != nil {
				return err
			}
			recordcmd.WarnAboutTime(a, "--to", o.to)
			if err := o.parse(); err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error { return o.run(cmd.Context(), a, admin, args[0]) })
		},
	}
	fs := cmd.Flags()
	fs.StringSliceVar(&o.topics, "topics", nil, "only these topics")
	fs.Int32SliceVarP(&o.partitions, "partitions", "p", nil, "only these partitions, of the one topic given")
	fs.StringVar(&o.to, "to", "",
		"target: earliest, latest, offset:N, PARTITION@OFFSET, time:T (date, -1h or Unix ms), or shift:N (may be negative)")
	fs.BoolVar(&o.execute, "execute", false, "apply the reset; the default is a dry run")
	cli.CLIOnly(cmd, "execute", "to")
	return cmd
}

func (o *resetOptions) parse() error {
	if len(o.partitions) > 0 && len(o.topics) != 1 {
		return cli.UsageErrorf("--partitions needs exactly one topic in --topics")
	}
	to, err := recordcmd.CutPartition("--to", o.to, &o.partitions)
	if err != nil {
		return err
	}
	name, arg, _ := recordcmd.CutKeyword(to)
	if name == "shift" {
		shift, err := strconv.ParseInt(arg, 10, 64)
		if err != nil {
			return cli.UsageErrorf("--to %s: %q is not a number", to, arg)
		}
		o.target = client.ByShift(shift)
		o.asked.Shift = &shift
		return nil
	}
	if _, err := units.ParseTime(arg, time.Now()); name == "time" && err != nil {
		return cli.WrapOption("--to", err)
	}
	start, err := recordcmd.ParseFrom(to)
	if err != nil || start.Kind == recordcmd.StartLast {
		return cli.UsageErrorf("--to %q: use earliest, latest, offset:N, PARTITION@OFFSET, time:T or shift:N", to)
	}
	if offset, err := strconv.ParseInt(arg, 10, 64); name == "offset" && err == nil {
		o.asked.Offset = &offset
	}
	o.target, o.sought = client.ToPosition(start.Position()), start.Time()
	return nil
}

// onlyTopic returns the topic of the chosen partitions: the one in --topics, or else the one that the group reads.
func (o *resetOptions) onlyTopic(ctx context.Context, admin *client.Admin, group string) (string, error) {
	topics := o.topics
	if len(topics) == 0 {
		committed, err := admin.FetchOffsets(ctx, group)
		if err != nil {
			return "", err
		}
		for tp := range committed {
			topics = append(topics, tp.Topic)
		}
		topics = slices.Compact(topics)
	}
	if len(topics) != 1 {
		return "", cli.UsageErrorf("--to %s needs exactly one topic in --topics", o.to)
	}
	return topics[0], nil
}

func (o *resetOptions) run(ctx context.Context, a *cli.App, admin *client.Admin, group string) error {
	req := client.ResetRequest{Group: group, Topics: o.topics, To: o.target, DryRun: !o.execute}
	if len(o.partitions) > 0 {
		topic, err := o.onlyTopic(ctx, admin, group)
		if err != nil {
			return err
		}
		for _, p := range o.partitions {
			req.Partitions = append(req.Partitions, client.TopicPartition{Topic: topic, Partition: p})
		}
	}
	list, err := admin.ResetOffsets(ctx, req)
	if err != nil {
		return err
	}
	if len(list) == 0 && len(req.Topics) == 0 {
		return fmt.Errorf("%q has no committed offsets, so nothing was reset: name the topics of a consumer "+
			"group with --topics, or use 'flotilla topic reset-reader' for a subscription", group)
	}
	if !o.execute {
		warnAboutMembers(ctx, a, admin, group)
	}
	return ResetReport{Resets: list, Executed: o.execute, Sought: o.sought, asked: o.asked}.Emit(ctx, a, admin)
}
