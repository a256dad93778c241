package topiccmd

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TopicCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "topic",
		Short:   "Manage topics",
		Example: "  flotilla topic create orders --partitions 12 --set retention.ms=604800000\n  flotilla topic describe orders",
	}, topicCreateCommand(a), topicListCommand(a), topicDescribeCommand(a), topicAlterCommand(a),
		topicDeleteCommand(a), deleteRecordsCommand(a),
		topicReassignCommand(a), topicLoadCommand(a), topicProducersCommand(a),
		topicShardsCommand(a), topicPulsarCommand(a),
		topicReadersCommand(a), findReadersCommand(a), readerHistoryCommand(a),
		resetReaderCommand(a), pauseReaderCommand(a), resumeReaderCommand(a),
		deleteReaderCommand(a))
}

func topicCreateCommand(a *cli.App) *cobra.Command {
	var spec client.TopicSpec
	var settings []string
	var ifNotExists, dryRun bool
	cmd := &cobra.Command{
		Use:   "create TOPIC",
		Short: "Create a topic",
		Long: `Create a topic and wait until its partitions have leaders. If some have no leader after a few
seconds, the command reports why and exits with code 4; the topic still exists.

Settings use Kafka's names: retention.ms, retention.bytes, segment.bytes, segment.ms,
max.message.bytes, compression.type, message.timestamp.type, cleanup.policy; and flush, which is
quorum or os. 'flotilla topic describe -o json' explains them.`,
		Example: `  flotilla topic create orders --partitions 12
  flotilla topic create customers --set cleanup.policy=compact
  flotilla topic create clicks --partitions 6 --replication-factor 3 --set retention.ms=86400000 --set flush=os`,
		Args: cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			spec.Name = args[0]
			spec.ValidateOnly = spec.ValidateOnly || dryRun
			if spec.Settings, err = cli.ParseSettings("--set", settings); err != nil {
				return err
			}
			return createTopic(cmd.Context(), a, spec, ifNotExists)
		},
	}
	fs := cmd.Flags()
	fs.Int32VarP(&spec.Partitions, "partitions", "p", 0, "number of partitions; 0: the cluster default")
	fs.Int32VarP(&spec.ReplicationFactor, "replication-factor", "r", 0,
		"number of replicas per partition; 0: the cluster default")
	fs.StringArrayVarP(&settings, "set", "c", nil, "setting KEY=VALUE; may be repeated")
	fs.BoolVar(&dryRun, "dry-run", false, "validate the request without creating the topic")
	fs.BoolVar(&spec.ValidateOnly, "validate-only", false, "the same as --dry-run")
	fs.Lookup("validate-only").Hidden = true
	fs.BoolVar(&ifNotExists, "if-not-exists", false, "do not fail if the topic already exists")
	return cmd
}

func createTopic(ctx context.Context, a *cli.App, spec client.TopicSpec, ifNotExists bool) error {
	return a.WithAdmin(func(admin *client.Admin) error {
		t, err := admin.CreateTopic(ctx, spec)
		did := "created"
		switch {
		case ifNotExists && errors.Is(err, client.CodeTopicAlreadyExists):
			did = "found"
			if t, err = admin.DescribeTopic(ctx, spec.Name); err != nil {
				return err
			}
		case err != nil:
			return explainCreateFailure(ctx, admin, spec, err)
		case spec.ValidateOnly:
			did = "would create"
		}
		err = a.Emit(TopicToJSON(&t), func(w io.Writer) {
			fmt.Fprintf(w, "%s topic %s: %s, replication factor %d\n", did, t.Topic, cli.Count(len(t.Partitions), "partition"),
				t.ReplicationFactor)
		})
		WarnOfTwoReplicas(a, &t)
		if err != nil || spec.ValidateOnly {
			return err
		}
		return ErrLeaderless(&t)
	})
}

// WarnOfTwoReplicas warns on standard error if a partition has two replicas. Users of Kafka expect such a partition to
// tolerate a failure.
func WarnOfTwoReplicas(a *cli.App, t *client.TopicDescription) {
	if slices.ContainsFunc(t.Partitions, func(p client.PartitionDescription) bool { return len(p.Replicas) == 2 }) {
		cli.Printf(a.Stderr, "warning: %s tolerates no broker failure: unlike in Kafka, a partition with two replicas "+
			"needs both; use three\n", t.Topic)
	}
}

// ErrLeaderless says which partitions of a new topic cannot be used yet, and why; nil if all can.
func ErrLeaderless(t *client.TopicDescription) error {
	n, first := 0, ""
	for _, p := range t.Partitions {
		if p.Leader >= 0 {
			continue
		}
		if n++; n == 1 {
			why := p.Problem
			if why == "" {
				why = "leader election in progress"
			}
			first = fmt.Sprintf("%s/%d: %s", t.Topic, p.Partition, why)
		}
	}
	if n == 0 {
		return nil
	}
	return cli.WithCode(cli.ExitUnavailable,
		fmt.Errorf("%d of %s without a leader, which cannot be used yet (%s); 'flotilla cluster status' shows when they can",
			n, cli.Count(len(t.Partitions), "partition"), first))
}

func topicListCommand(a *cli.App) *cobra.Command {
	var internal bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List topics",
		Long: `List topics, including queues and dead-letter queues, as 'flotilla cluster status' counts them. The
internal topics, in which the brokers keep their own state, and the topics of other tenants are
listed only with --internal.`,
		Example: "  flotilla topic list\n  flotilla topic list --internal -o json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ListTopics(cmd.Context(), internal)
				if err != nil {
					return err
				}
				topics := make([]TopicSummaryJSON, len(list))
				for i, t := range list {
					topics[i] = TopicSummaryJSON{Topic: t.Topic, Partitions: t.Partitions, ReplicationFactor: t.ReplicationFactor,
						Internal: t.Internal}
				}
				return a.Emit(topics, func(w io.Writer) { WriteTopicList(w, topics) })
			})
		},
	}
	cmd.Flags().BoolVar(&internal, "internal", false, "include internal topics, and those of tenants")
	return cmd
}

func topicDescribeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "describe TOPIC",
		Short:   "Show a topic's settings, and the leader, replicas, offsets and size of each partition",
		Example: "  flotilla topic describe orders\n  flotilla topic describe orders -o json | jq .partitions",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				t, err := admin.DescribeTopic(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				view := TopicToJSON(&t)
				if err := view.addStorage(cmd.Context(), admin); err != nil {
					return err
				}
				write := WriteTopic
				if cli.IsTerminal(a.Stdout) {
					write = writeTopicBriefly
				}
				err = a.Emit(view, func(w io.Writer) { write(w, view) })
				WarnOfTwoReplicas(a, &t)
				return err
			})
		},
	}
}

func TopicToJSON(t *client.TopicDescription) *TopicJSON {
	view := &TopicJSON{
		Topic: t.Topic, ID: hex.EncodeToString(t.ID), Internal: t.Internal, ReplicationFactor: t.ReplicationFactor,
		Settings: []settingJSON{}, Partitions: []partitionJSON{},
	}
	for _, s := range t.Settings {
		view.Settings = append(view.Settings,
			settingJSON{Key: s.Key, Value: s.Value, Default: s.IsDefault, Documentation: s.Documentation})
	}
	for _, p := range t.Partitions {
		view.Partitions = append(view.Partitions, partitionJSON{
			Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: cli.OrEmpty(p.Replicas),
			Voters:   cli.OrEmpty(p.Voters),
			LogStart: p.LogStartOffset, HighWatermark: p.HighWatermark, SizeBytes: p.SizeBytes,
		})
	}
	return view
}

func topicAlterCommand(a *cli.App) *cobra.Command {
	var set, unset []string
	var partitions int32
	cmd := &cobra.Command{
		Use:   "alter TOPIC",
		Short: "Change a topic's settings or add partitions",
		Long: `Change a topic's settings or add partitions.

Adding partitions changes the key mapping: new records may go to a different partition than earlier
records with the same key. The number of partitions cannot be reduced.`,
		Example: `  flotilla topic alter orders --set retention.ms=86400000 --unset retention.bytes
  flotilla topic alter orders --partitions 24`,
		Args: cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			settings, err := cli.ParseSettings("--set", set)
			if err != nil {
				return err
			}
			if len(settings) == 0 && len(unset) == 0 && partitions == 0 {
				return cli.UsageErrorf("nothing to change: give --set, --unset or --partitions")
			}
			return alterTopic(cmd.Context(), a, args[0], settings, unset, partitions)
		},
	}
	fs := cmd.Flags()
	fs.StringArrayVar(&set, "set", nil, "setting KEY=VALUE; may be repeated")
	fs.StringArrayVar(&unset, "unset", nil, "setting KEY to reset to its default; may be repeated")
	fs.Int32Var(&partitions, "partitions", 0, "new total number of partitions; can only increase")
	cli.CLIOnly(cmd, "partitions")
	return cmd
}

func alterTopic(
	ctx context.Context, a *cli.App, topic string, set map[string]string, unset []string, partitions int32,
) error {
	return a.WithAdmin(func(admin *client.Admin) (err error) {
		before, known := cli.Before(ctx, a,
			func(ctx context.Context) (client.TopicDescription, error) { return admin.DescribeTopic(ctx, topic) })
		var t client.TopicDescription
		alters := len(set) > 0 || len(unset) > 0
		if alters {
			if t, err = admin.AlterTopic(ctx, topic, set, unset); err != nil {
				return err
			}
		}
		if partitions != 0 {
			if t, err = admin.CreatePartitions(ctx, topic, partitions); err != nil && alters {
				return afterSettings(err)
			} else if err != nil {
				return err
			}
		}
		err = a.Emit(TopicToJSON(&t), func(w io.Writer) {
			was, is := alterableValues(&before), alterableValues(&t)
			if !known || len(before.Settings) == 0 { // the user may not read the settings
				was = nil
				maps.DeleteFunc(is, func(key, _ string) bool {
					_, isSet := set[key]
					return !isSet && !slices.Contains(unset, key) && (key != partitionsKey || partitions == 0)
				})
				for key, value := range set {
					is[key] = input.ShownSetting(key, value)
				}
			}
			cli.WriteChanges(w, "topic "+topic, was, is)
		})
		if err != nil || partitions == 0 {
			return err
		}
		return ErrLeaderless(&t)
	})
}

// partitionsKey stands for the number of partitions among a topic's settings.
const partitionsKey = "partitions"

// alterableValues returns what 'topic alter' can change. Setting a default value on the topic is a change too.
func alterableValues(t *client.TopicDescription) map[string]string {
	values := map[string]string{partitionsKey: fmt.Sprint(len(t.Partitions))}
	for _, s := range t.Settings {
		values[s.Key] = input.ShownSetting(s.Key, s.Value)
		if s.IsDefault {
			values[s.Key] = cmp.Or(s.Value, "none") + " (default)"
		}
	}
	return values
}

// afterSettings is for a failure that came when a topic's settings were changed already. Its exit code must not be that
// of wrong usage, which says that nothing was done.
func afterSettings(err error) error {
	err = fmt.Errorf("the settings were changed, but: %w", err)
	if cli.ExitCode(err) == cli.ExitUsage {
		return cli.WithCode(cli.ExitFailure, err)
	}
	return err
}

func topicDeleteCommand(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete TOPIC",
		Short: "Delete a topic with all its records",
		Long: `Delete a topic and all its records on all replicas. This cannot be undone. Confirm at the prompt, or
pass --yes.`,
		Example: "  flotilla topic delete orders\n  flotilla topic delete orders --yes",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.Confirm(cmd.Context(), yes, "delete topic "+args[0]+" with all its records"); err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				if err := admin.DeleteTopic(cmd.Context(), args[0]); err != nil {
					return err
				}
				return a.Emit(struct {
					Deleted string `json:"deleted"`
				}{args[0]}, func(w io.Writer) { fmt.Fprintf(w, "deleted topic %s\n", args[0]) })
			})
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cli.CLIOnly(cmd, "yes")
	return cmd
}

func deleteRecordsCommand(a *cli.App) *cobra.Command {
	var partition int32
	var before int64
	var position *cli.PositionFlag
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete-records TOPIC",
		Short: "Delete the records of a partition below an offset",
		Long: `Advance the log start offset of a partition. Earlier records become unreadable, and disk space is
freed in whole segments. This cannot be undone. Confirm at the prompt, or pass --yes.`,
		Example: "  flotilla topic delete-records orders --partition 3 --before 120000 --yes",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := position.Apply(&partition); err != nil {
				return err
			}
			if partition < 0 || before < -1 || !cmd.Flags().Changed("before") {
				return cli.UsageErrorf("--partition and --before are needed, 0 or more (--before -1: everything there is now)")
			}
			if err := a.Confirm(cmd.Context(), yes, fmt.Sprintf("delete the records of %s/%d below offset %d", args[0],
				partition, before)); err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				start, err := admin.DeleteRecords(cmd.Context(),
					client.TopicPartition{Topic: args[0], Partition: partition}, before)
				if err != nil {
					return err
				}
				return a.Emit(struct {
					Topic     string `json:"topic"`
					Partition int32  `json:"partition"`
					LogStart  int64  `json:"logStartOffset"`
				}{args[0], partition, start},
					func(w io.Writer) { fmt.Fprintf(w, "%s/%d now starts at offset %d\n", args[0], partition, start) })
			})
		},
	}
	fs := cmd.Flags()
	fs.Int32VarP(&partition, "partition", "p", -1, "the partition")
	fs.Int64Var(&before, "before", 0, "delete records below this offset; -1: all current records")
	position = cli.AcceptPosition(fs, "before")
	fs.BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cli.CLIOnly(cmd, "yes", "partition", "before")
	return cmd
}
