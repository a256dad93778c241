package topiccmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func topicShardsCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "shards TOPIC",
		Short: "List the Kinesis shards of a topic",
		Long: `List the open and closed shards of a stream, with their hash key ranges, parents and rates. The JSON
output also has the ranges of sequence numbers. The shards of any other topic are its partitions.`,
		Example: "  flotilla topic shards clicks\n  flotilla topic shards clicks -o json",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				stream, err := admin.DescribeShards(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return a.Emit(stream, func(w io.Writer) { writeShards(w, stream.Shards) })
			})
		},
	}
}

func writeShards(w io.Writer, shards []client.StreamShard) {
	t := cli.NewTable("SHARD", "STATE", "PARTITION", "PARENTS", "IN/S", "OUT/S", "FIRST HASH KEY", "LAST HASH KEY")
	for _, s := range shards {
		state := "open"
		if s.LastSequence != "" {
			state = "closed"
		}
		t.Row(s.ID, state, cli.Known(int64(s.Partition)), cli.Dash(strings.Join(s.Parents, ",")),
			cli.KnownBytes(s.InBytesPerSecond), cli.KnownBytes(s.OutBytesPerSecond), s.FirstHashKey, s.LastHashKey)
	}
	t.Write(w)
}

func topicPulsarCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "pulsar-subscriptions TOPIC",
		Short: "List the Pulsar subscriptions of a topic",
		Long: `List the Pulsar subscriptions of a topic with their types, consumers, backlogs and rates, summed over
its partitions. TOPIC can be a full name, such as persistent://public/shop/orders.`,
		Example: "  flotilla topic pulsar-subscriptions orders",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ListPulsarSubscriptions(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return a.Emit(cli.OrEmpty(list), func(w io.Writer) { writePulsarSubscriptions(w, list) })
			})
		},
	}
}

func writePulsarSubscriptions(w io.Writer, list []client.PulsarSubscription) {
	t := cli.NewTable("SUBSCRIPTION", "TYPE", "DURABLE", "CONSUMERS", "BACKLOG", "IN FLIGHT", "DELAYED",
		"DELIVERED/S", "ACKNOWLEDGED/S")
	for _, s := range list {
		t.Row(s.Name, cli.Dash(s.Type), s.Durable, s.Consumers, s.Backlog, s.Unacknowledged, s.Delayed,
			fmt.Sprintf("%.1f", s.DeliveriesPerSecond), fmt.Sprintf("%.1f", s.AcknowledgementsPerSecond))
	}
	t.Write(w)
}
