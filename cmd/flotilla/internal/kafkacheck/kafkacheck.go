package kafkacheck

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func KafkaCheckCommand(a *cli.App) *cobra.Command {
	var config string
	cmd := &cobra.Command{
		Use:   "kafka-check ADDRESS",
		Short: "Check a Kafka cluster for compatibility before migrating",
		Long: `Read the topics, settings, groups, users and features of a running Kafka cluster. Report what
Flotilla does not support, what behaves differently, and what must be migrated manually. The command
is read-only. Run it as an administrator, because Kafka hides topics that the user cannot describe.`,
		Example: `  flotilla kafka-check kafka-1:9092
  flotilla kafka-check kafka-1:9093 --command-config client.properties
  flotilla kafka-check kafka-1:9092 -o json | jq '.findings[] | select(.kind == "missing")'`,
		Args: cli.ExactArgs("ADDRESS"),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts, err := kafkaOptions(config)
			if err != nil {
				return cli.WithCode(cli.ExitUsage, fmt.Errorf("--command-config: %w", err))
			}
			k, err := kgo.NewClient(
				append(opts, kgo.SeedBrokers(strings.Split(args[0], ",")...), kgo.ClientID("flotilla-kafka-check"),
					kgo.RetryTimeout(a.Timeout), kgo.RequestRetries(3))...)
			if err != nil {
				return cli.WithCode(cli.ExitUsage, err)
			}
			defer k.Close()
			ctx, cancel := context.WithTimeout(cmd.Context(), a.Timeout)
			defer cancel()
			c, err := readKafka(ctx, k)
			if err != nil {
				return cli.WithCode(cli.ExitUnavailable, fmt.Errorf("kafka at %s: %w", args[0], err))
			}
			report := kafkaReport{kafkaCluster: c}
			report.Findings, report.LeaveOut = judgeKafka(c)
			return a.Emit(report, func(w io.Writer) { writeKafkaReport(w, args[0], &report) })
		},
	}
	cmd.Flags().
		StringVar(&config, "command-config", "", "client properties file, as used by the Kafka tools")
	return cmd
}

type kafkaReport struct {
	*kafkaCluster
	Findings []kafkaFinding `json:"findings"`
	// LeaveOut are topic settings that Flotilla refuses.
	LeaveOut []string `json:"leaveOut"`
}

func writeKafkaReport(w io.Writer, addr string, r *kafkaReport) {
	partitions := 0
	for _, t := range r.Topics {
		partitions += t.Partitions
	}
	cli.Printf(
		w,
		"Kafka at %s: brokers: %d, topics: %d with %s, groups: %d\n",
		addr,
		r.Brokers,
		len(r.Topics),
		cli.Count(partitions, "partition"),
		len(r.Groups),
	)
	for _, name := range slices.Sorted(maps.Keys(r.Features)) {
		cli.Printf(w, "  %s %d\n", name, r.Features[name])
	}
	titles := map[string]string{
		findingMissing: "Not supported by Flotilla",
		findingDiffers: "Behaves differently",
		findingByHand:  "Requires manual migration",
	}
	kind := ""
	for _, f := range r.Findings {
		if f.Kind != kind {
			kind = f.Kind
			cli.Printf(w, "\n%s:\n", titles[kind])
		}
		about := ""
		if len(f.Topics) > 0 {
			about = "topic " + some(f.Topics) + ": "
		}
		cli.Printf(w, "- %s%s\n    -> %s\n", about, f.What, f.Do)
	}
	if len(r.Findings) == 0 {
		fmt.Fprintln(w, "\nNo differences found.")
	}
	cli.Printf(w, "\nTo copy topics and group offsets, run this against Flotilla:\n"+
		"  flotilla mirror create move --source %s --topics '.*'\n", addr)
	if len(r.LeaveOut) > 0 {
		cli.Printf(w, "Check its warnings for these settings: %s\n", strings.Join(r.LeaveOut, ", "))
	}
	for _, u := range r.Unread {
		cli.Printf(w, "\nnot read: %s\n", u)
	}
}
