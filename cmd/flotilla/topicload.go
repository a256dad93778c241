package main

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
)

type partitionLoadJSON struct {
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

func (a *app) topicLoadCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "load TOPIC",
		Short:   "Show the throughput of each partition, and the keys of the hot ones",
		Example: "  flotilla topic load orders",
		Args:    exactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withAdmin(func(admin *client.Admin) error {
				view, err := describeLoad(cmd.Context(), admin, args[0])
				if err != nil {
					return err
				}
				return a.emit(view, func(w io.Writer) { writeLoad(w, view) })
			})
		},
	}
}

func describeLoad(ctx context.Context, admin *client.Admin, topic string) (out []partitionLoadJSON, _ error) {
	partitions, err := admin.DescribeLoad(ctx, topic)
	for _, p := range partitions {
		view := partitionLoadJSON{topic, p.Partition, p.BytesIn, p.BytesOut, p.Hot, nil, p.KeysError}
		for _, k := range p.Keys {
			view.Keys = append(view.Keys, hotKeyJSON(k))
		}
		out = append(out, view)
	}
	return out, err
}

// hotPartitions returns the three hottest partitions of the hottest topics, and the first error. It gives up early,
// because the cluster may be in any state.
func hotPartitions(ctx context.Context, admin *client.Admin) (out []partitionLoadJSON, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	topics, failed := admin.ListHotTopics(ctx)
	for _, topic := range topics {
		hot, err := describeLoad(ctx, admin, topic)
		hot = slices.DeleteFunc(hot, func(p partitionLoadJSON) bool { return !p.Hot })
		slices.SortStableFunc(hot, func(a, b partitionLoadJSON) int { return cmp.Compare(b.BytesIn, a.BytesIn) })
		out, failed = append(out, hot[:min(len(hot), 3)]...), cmp.Or(failed, err)
	}
	return out, failed
}

// withoutKeys is for the diagnostics bundle, which holds nothing of any record.
func withoutKeys(partitions []partitionLoadJSON) []partitionLoadJSON {
	out := slices.Clone(partitions)
	for i := range out {
		out[i].Keys = nil
	}
	return out
}

func writeLoad(w io.Writer, partitions []partitionLoadJSON) {
	t := newTable("TOPIC", "PARTITION", "IN/S", "OUT/S", "HOT", "KEYS")
	for _, p := range partitions {
		var keys []string
		for _, k := range p.Keys {
			keys = append(keys, fmt.Sprintf("%s %.0f%%", k.Text, 100*k.Share))
		}
		hot := "no"
		if p.Hot {
			hot = "yes"
		}
		t.row(p.Topic, p.Partition, knownBytes(p.BytesIn), knownBytes(p.BytesOut), hot,
			dash(cmp.Or(p.KeysError, strings.Join(keys, ", "))))
	}
	t.write(w)
}
