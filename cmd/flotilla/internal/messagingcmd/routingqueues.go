package messagingcmd

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

type routedQueueJSON struct {
	client.RoutedQueue
	Stop client.DeliveryStop `json:"stop,omitzero"`
}

func routingQueuesCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "queues", Short: "List durable and volatile queues, with their topics",
		Example: "  flotilla routing queues", Args: cli.NoArgs}
	vhost := cmd.Flags().String("vhost", "", "only this virtual host")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.WithClient(func(c *client.Client) error {
			list, err := c.Admin().ListRoutedQueues(cmd.Context(), *vhost)
			if err != nil {
				return err
			}
			handles := make([]*client.Queue, len(list))
			for i, q := range list {
				handles[i] = c.Queue(q.Topic)
				if own := topicname.OfQueue(q.VHost, q.Name); own != q.Topic { // it reads another topic
					handles[i] = c.Subscription(q.Topic, own)
				}
			}
			queues := make([]routedQueueJSON, len(list))
			for i, stop := range a.StopsOf(cmd.Context(), c, handles...) {
				queues[i] = routedQueueJSON{list[i], stop}
			}
			return a.Emit(map[string]any{"queues": queues}, func(w io.Writer) { writeRoutedQueues(w, queues) })
		})
	}
	return cmd
}

func writeRoutedQueues(w io.Writer, queues []routedQueueJSON) {
	if len(queues) == 0 {
		fmt.Fprintln(w, "no queues")
		return
	}
	t := cli.NewTable("VHOST", "NAME", "TOPIC", "BROKER", "READY", "IN FLIGHT", "CONSUMERS", "EXCLUSIVE", "POLICY",
		"STOPPED")
	var stops cli.StopColumn
	for _, q := range queues {
		t.Row(q.VHost, q.Name, cmp.Or(q.Topic, "(volatile)"), cli.BrokerName(q.Broker), cli.Known(q.Ready),
			cli.Known(q.Unacknowledged), cli.Known(q.Consumers), q.Exclusive, cli.Dash(q.Policy), stops.Cell(q.Stop))
	}
	t.Write(w)
	stops.WriteAdvice(w)
}
