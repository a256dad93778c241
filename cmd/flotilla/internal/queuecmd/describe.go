package queuecmd

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// descriptionJSON has no settings and no subscriptions for a queue that is a subscription itself.
type descriptionJSON struct {
	QueueJSON
	Topic             string            `json:"topic"`
	Partitions        int               `json:"partitions"`
	ReplicationFactor int32             `json:"replicationFactor"`
	Settings          map[string]string `json:"settings,omitempty"`
	Subscriptions     []string          `json:"subscriptions,omitempty"`
}

func queueDescribeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "describe QUEUE",
		Short:   "Show a queue's message counts, state, subscriptions and settings",
		Example: "  flotilla queue describe mails\n  flotilla queue describe billing:eu@vhost:shop -o json",
		Args:    cli.ExactArgs("QUEUE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(func(c *client.Client) error { return describeQueue(cmd.Context(), a, c, args[0]) })
		},
	}
}

func describeQueue(ctx context.Context, a *cli.App, c *client.Client, queue string) error {
	topic, subscription, err := locateQueue(ctx, c, queue)
	if err != nil {
		return err
	}
	t, err := c.Admin().DescribeTopic(ctx, topic)
	if err != nil {
		return err
	}
	counts, err := countAll(ctx, a, c, c.Subscription(topic, subscription))
	if counts == nil {
		return err
	}
	d := descriptionJSON{QueueJSON: QueueJSON{queue, topicname.Shown(queue), counts[0]}, Topic: topic,
		Partitions: len(t.Partitions), ReplicationFactor: t.ReplicationFactor}
	if subscription == "" {
		d.Settings = queueSettings(t.Settings)
	}
	if subscription == "" && err == nil {
		d.Subscriptions, err = c.Queue(topic).Subscriptions(ctx)
	}
	return errors.Join(err, a.Emit(d, d.write))
}

// queueSettings returns the settings of queues, and all others that are set on the topic.
func queueSettings(all []client.TopicSetting) map[string]string {
	settings := map[string]string{}
	for _, s := range all {
		if strings.HasPrefix(s.Key, "queue.") || !s.IsDefault && s.Key != "queue" {
			settings[s.Key] = s.Value
		}
	}
	return settings
}

func (d descriptionJSON) write(w io.Writer) {
	cli.Printf(w, "queue %s, %s, replication factor %d\n", d.Name, cli.Count(d.Partitions, "partition"),
		d.ReplicationFactor)
	if d.Topic != d.Queue {
		cli.Printf(w, "a subscription of topic %s\n", topicname.Shown(d.Topic))
	} else if d.Topic != d.Name {
		cli.Printf(w, "ACLs, metrics and Kafka clients know it as topic %s\n", d.Topic)
	}
	writeCounts(w, "", nil, []countsJSON{d.countsJSON})
	if n := len(d.Subscriptions); n > 0 {
		cli.Printf(w, "subscriptions: %s; see 'flotilla queue subscriptions'\n", firstNames(d.Subscriptions, n))
	}
	if len(d.Settings) == 0 {
		return
	}
	t := cli.NewTable("SETTING", "VALUE")
	for _, key := range slices.Sorted(maps.Keys(d.Settings)) {
		t.Row(key, cli.Dash(input.ShownSetting(key, d.Settings[key])))
	}
	t.Write(w)
}
