package topiccmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

type PartitionLoadJSON struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	BytesIn   int64        `json:"bytesInPerSecond"`
	BytesOut  int64        `json:"bytesOutPerSecond"`
	Hot       bool         `json:"hot"`
	Keys      []hotKeyJSON `json:"keys,omitempty"`
	KeysError string       `json:"keysError,omitempty"`
}

type hotKeyJSON struct {
	Text  string  `json:"text"`
	Share float64 `json:"share"`
}

func topicLoadCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "load TOPIC",
		Short:   "Show the throughput of each partition, and the keys of the hot ones",
		Example: "  flotilla topic load orders",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				view, err := describeLoad(cmd.Context(), admin, args[0])
				if err != nil {
					return err
				}
				return a.Emit(view, func(w io.Writer) { WriteLoad(w, view) })
			})
		},
	}
}

func describeLoad(ctx context.Context, admin *client.Admin, topic string) (out []PartitionLoadJSON, _ error) {
	partitions, err := admin.DescribeLoad(ctx, topic)
	for _, p := range partitions {
		view := PartitionLoadJSON{topic, p.Partition, p.BytesIn, p.BytesOut, p.Hot, nil, p.KeysError}
		for _, k := range p.Keys {
			view.Keys = append(view.Keys, hotKeyJSON(k))
		}
		out = append(out, view)
	}
	return out, err
}

// HotPartitions returns the three hottest partitions of the hottest topics, and the first error. It gives up early,
// because the cluster may be in any state.
func HotPartitions(ctx context.Context, admin *client.Admin) (out []PartitionLoadJSON, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	topics, failed := admin.ListHotTopics(ctx)
	for _, topic := range topics {
		hot, err := describeLoad(ctx, admin, topic)
		hot = slices.DeleteFunc(hot, func(p PartitionLoadJSON) bool { return !p.Hot })
		slices.SortStableFunc(hot, func(a, b PartitionLoadJSON) int { return cmp.Compare(b.BytesIn, a.BytesIn) })
		out, failed = append(out, hot[:min(len(hot), 3)]...), cmp.Or(failed, err)
	}
	return out, failed
}

// WithoutKeys is for the diagnostics bundle, which holds nothing of any record.
func WithoutKeys(partitions []PartitionLoadJSON) []PartitionLoadJSON {
	out := slices.Clone(partitions)
	for i := range out {
		out[i].Keys = nil
	}
	return out
}

func WriteLoad(w io.Writer, partitions []PartitionLoadJSON) {
	t := cli.NewTable("TOPIC", "PARTITION", "IN/S", "OUT/S", "HOT", "KEYS")
	for _, p := range partitions {
		var keys []string
		for _, k := range p.Keys {
			keys = append(keys, fmt.Sprintf("%s %.0f%%", k.Text, 100*k.Share))
		}
		hot := "no"
		if p.Hot {
			hot = "yes"
		}
		t.Row(p.Topic, p.Partition, cli.KnownBytes(p.BytesIn), cli.KnownBytes(p.BytesOut), hot,
			cli.Dash(cmp.Or(p.KeysError, strings.Join(keys, ", "))))
	}
	t.Write(w)
}
