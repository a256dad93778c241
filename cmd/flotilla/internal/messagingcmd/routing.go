package messagingcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func RoutingCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "routing",
		Short:   "List AMQP exchanges, bindings, queues, connections and consumers, and preview routes",
		Long:    "List what RabbitMQ (AMQP) clients use. Lists leave out what you may not describe.",
		Example: "  flotilla routing queues\n  flotilla routing bindings --vhost shop",
	},
		routingPreviewCommand(a),
		routingList(a, "exchanges", "List exchanges", (*client.Admin).ListExchanges,
			"NAME TYPE DURABLE AUTO-DELETE INTERNAL ARGUMENTS", func(e client.Exchange) []any {
				return []any{e.VHost, cmp.Or(e.Name, "(default)"), e.Type, e.Durable, e.AutoDelete, e.Internal,
					cli.Dash(string(e.Arguments))}
			}),
		routingList(a, "bindings", "List bindings, except those of the default exchange", (*client.Admin).ListBindings,
			"EXCHANGE TO DESTINATION KEY ARGUMENTS", func(b client.Binding) []any {
				kind := "queue"
				if b.ToExchange {
					kind = "exchange"
				}
				return []any{b.VHost, b.Source, kind, b.Destination, cli.Dash(b.RoutingKey), cli.Dash(string(b.Arguments))}
			}),
		routingQueuesCommand(a),
		routingList(a, "connections", "List the AMQP connections of all brokers", (*client.Admin).ListConnections,
			"NAME USER CLIENT BROKER CHANNELS BLOCKED SINCE", func(c client.QueueConnection) []any {
				return []any{c.VHost, c.Name, c.User, cli.Dash(c.Client), c.Broker, c.Channels, c.Blocked,
					cli.FormatMillis(c.Since.UnixMilli())}
			}),
		routingList(a, "consumers", "List AMQP consumers", (*client.Admin).ListConsumers,
			"QUEUE TAG CONNECTION CHANNEL PREFETCH ACTIVE", func(c client.QueueConsumer) []any {
				return []any{c.VHost, c.Queue, c.Tag, cli.Dash(c.Connection), c.Channel, c.Prefetch, c.Active}
			}),
	)
}

// routingList makes a command that prints a table. Its first column is the virtual host.
func routingList[T any](
	a *cli.App, name, short string, list func(*client.Admin, context.Context, string) ([]T, error),
	columns string, row func(T) []any,
) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short, Long: short + ".", Example: "  flotilla routing " + name,
		Args: cli.NoArgs}
	vhost := cmd.Flags().String("vhost", "", "only this virtual host")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.WithAdmin(func(admin *client.Admin) error {
			items, err := list(admin, cmd.Context(), *vhost)
			if err != nil {
				return err
			}
			return a.Emit(map[string]any{name: cli.OrEmpty(items)}, func(w io.Writer) {
				if len(items) == 0 {
					fmt.Fprintln(w, "no", name)
					return
				}
				t := cli.NewTable(strings.Fields("VHOST " + columns)...)
				for _, item := range items {
					t.Row(row(item)...)
				}
				t.Write(w)
			})
		})
	}
	return cmd
}
