package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// ConnectionCommand returns the commands for the connections of all protocols.
func ConnectionCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "connection",
		Short:   "List and close the connections of clients",
		Example: "  flotilla connection list --protocol mqtt\n  flotilla connection close 2-gx81k3v0ab --yes",
	}, connectionListCommand(a), connectionDescribeCommand(a), connectionCloseCommand(a))
}

func connectionListCommand(a *cli.App) *cobra.Command {
	var filter client.ClientConnectionFilter
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the connections of all protocols",
		Long: `List the connections to all brokers, with their users and rates. Clients of gRPC and HTTP stay
listed for five minutes after they have disconnected. A connection that several users share, as
that of a proxy, has a row for each.

If a broker does not answer, the command lists the connections of the others and exits with code 4.`,
		Example: "  flotilla connection list\n  flotilla connection list --login billing --order newest -o json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ListClientConnections(cmd.Context(), filter)
				if err != nil {
					return err
				}
				err = a.Emit(connectionsToJSON(&list), func(w io.Writer) { writeConnections(w, &list) })
				return cmp.Or(err, cli.NoAnswerFrom(list.MissingBrokers))
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&filter.Protocol, "protocol", "", "only this protocol, such as kafka, amqp, amqp-1.0, mqtt or sqs")
	f.StringVar(&filter.User, "login", "", "only the connections of this user")
	f.StringVar(&filter.Address, "address", "", "only those from this host, or host:port")
	f.Int32SliceVar(&filter.Brokers, "broker", nil, "only those to the brokers with these IDs")
	f.StringVar(&filter.Find, "find", "", "only those with this text in their user, client ID, software or address")
	f.StringVar(&filter.Order, "order", "traffic",
		"which come first: traffic, newest, oldest, or a field such as user, or -user in reverse")
	f.IntVar(&filter.Limit, "limit", 100, "number of connections to list, at most 5000")
	cli.CLIOnly(cmd, "protocol", "login", "address", "broker", "find", "order", "limit")
	return cmd
}

func connectionDescribeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "describe ID",
		Short:   "Show one connection",
		Example: "  flotilla connection describe 2-gx81k3v0ab",
		Args:    cli.ExactArgs("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := findConnection(cmd.Context(), admin, args[0])
				if err != nil {
					return err
				}
				return a.Emit(connectionsToJSON(&list), func(w io.Writer) { writeConnection(w, list.Connections) })
			})
		},
	}
}

// findConnection returns a list that has the connection once for each of its users.
func findConnection(ctx context.Context, admin *client.Admin, id string) (client.ClientConnectionList, error) {
	if id == "" {
		return client.ClientConnectionList{}, cli.UsageErrorf("the ID must not be empty")
	}
	list, err := admin.ListClientConnections(ctx, client.ClientConnectionFilter{ID: id})
	if err == nil && len(list.Connections) == 0 {
		err = cmp.Or(cli.NoAnswerFrom(list.MissingBrokers), errNotOpen(id))
	}
	return list, err
}

func errNotOpen(id string) error {
	return cli.WithCode(cli.ExitNotFound, fmt.Errorf("no connection with the ID %q is open", id))
}

func connectionCloseCommand(a *cli.App) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   "close ID",
		Short: "Disconnect a client",
		Long: `Close a connection. As after any disconnect, its unacknowledged messages are delivered again, its
exclusive queues are deleted, and its MQTT will is published. Most clients reconnect by themselves:
to keep one away, remove its ACLs or change its password.`,
		Example: "  flotilla connection close 2-gx81k3v0ab --reason 'stuck consumer' --yes",
		Args:    cli.ExactArgs("ID"),
	}
	cmd.Flags().StringVar(&reason, "reason", "",
		"text for the audit log, and for clients of AMQP, STOMP and MQTT 5")
	cli.CLIOnly(cmd, "reason")
	return a.Confirming(cmd, func(args []string) string { return fmt.Sprintf("close connection %q", args[0]) },
		func(ctx context.Context, admin *client.Admin, args []string) error {
			closed, err := admin.CloseClientConnection(ctx, args[0], reason)
			if err != nil {
				return err
			}
			return a.Emit(connectionToJSON(&closed), func(w io.Writer) {
				cli.Printf(w, "Closed the %s connection from %s to broker %d.\n", closed.Protocol, closed.Address, closed.Broker)
			})
		})
}

// connectionsJSON is the JSON of connection list and connection describe.
type connectionsJSON struct {
	Connections    []clientConnectionJSON `json:"connections"`
	Matched        int64                  `json:"matched"`
	Protocols      map[string]int64       `json:"protocols"`
	MissingBrokers []int32                `json:"missingBrokers"`
}

type clientConnectionJSON struct {
	ID                string     `json:"id"`
	Broker            int32      `json:"broker"`
	Protocol          string     `json:"protocol"`
	Listener          string     `json:"listener"`
	WebSocket         bool       `json:"webSocket"`
	Encryption        string     `json:"encryption"` // tls, none or unknown
	User              string     `json:"user"`
	ClientID          string     `json:"clientId"`
	Software          string     `json:"software"`
	Address           string     `json:"address"`
	Since             time.Time  `json:"since"`
	Closed            *time.Time `json:"closed"` // null while the connection is open
	Shared            bool       `json:"shared"`
	BytesIn           int64      `json:"bytesIn"`
	BytesOut          int64      `json:"bytesOut"`
	BytesInPerSecond  float64    `json:"bytesInPerSecond"`
	BytesOutPerSecond float64    `json:"bytesOutPerSecond"`
}

func connectionsToJSON(list *client.ClientConnectionList) connectionsJSON {
	view := connectionsJSON{Connections: []clientConnectionJSON{}, Matched: list.Matched, Protocols: list.Protocols,
		MissingBrokers: cli.OrEmpty(list.MissingBrokers)}
	if view.Protocols == nil {
		view.Protocols = map[string]int64{}
	}
	for i := range list.Connections {
		view.Connections = append(view.Connections, connectionToJSON(&list.Connections[i]))
	}
	return view
}

func connectionToJSON(c *client.ClientConnection) clientConnectionJSON {
	view := clientConnectionJSON{ID: c.ID, Broker: c.Broker, Protocol: c.Protocol, Listener: c.Listener,
		WebSocket: c.WebSocket, User: c.User, ClientID: c.ClientID, Software: c.Software, Address: c.Address,
		Since: c.Since.UTC(), Shared: c.Shared, BytesIn: c.BytesIn.Total, BytesOut: c.BytesOut.Total,
		BytesInPerSecond: c.BytesIn.PerSecond, BytesOutPerSecond: c.BytesOut.PerSecond, Encryption: connectionEncryption(c)}
	if !c.Closed.IsZero() {
		view.Closed = new(c.Closed.UTC())
	}
	return view
}

func connectionRate(t client.TrafficCount) string {
	return cli.KnownBytes(int64(t.PerSecond+0.5)) + "/s"
}

func connectionProtocol(c *client.ClientConnection) string {
	if c.WebSocket {
		return c.Protocol + " (WebSocket)"
	}
	return c.Protocol
}

func connectionEncryption(c *client.ClientConnection) string { return cmp.Or(c.Encryption, "unknown") }

func connectionState(c *client.ClientConnection) string {
	switch {
	case !c.Closed.IsZero():
		return "closed"
	case c.Shared:
		return "shared"
	}
	return "open"
}

func writeConnections(w io.Writer, list *client.ClientConnectionList) {
	if len(list.Connections) == 0 {
		cli.Printf(w, "No connection matches.\n")
		return
	}
	t := cli.NewTable("ID", "PROTOCOL", "USER", "CLIENT", "ADDRESS", "STATE", "IN", "OUT", "SINCE", "ENCRYPTION",
		"SOFTWARE")
	for _, c := range list.Connections {
		t.Row(c.ID, connectionProtocol(&c), cli.Dash(c.User), cli.Dash(c.ClientID), c.Address, connectionState(&c),
			connectionRate(c.BytesIn), connectionRate(c.BytesOut), cli.Since(c.Since.UnixMilli()),
			connectionEncryption(&c), cli.Dash(c.Software))
	}
	t.Write(w)
	if more := list.Matched - int64(len(list.Connections)); more > 0 {
		cli.Printf(w, "Not shown: %s. Use a filter or --limit.\n", cli.Count64(more, "connection"))
	}
}

// writeConnection takes the rows of one connection.
func writeConnection(w io.Writer, rows []client.ClientConnection) {
	c := &rows[0]
	t := cli.NewTable("ID:", c.ID)
	t.Row("Protocol:", connectionProtocol(c))
	t.Row("Broker:", fmt.Sprintf("%d, listener %s", c.Broker, listenerLabel(c.Listener)))
	t.Row("Address:", c.Address)
	t.Row("Encryption:", connectionEncryption(c))
	t.Row("State:", connectionState(c))
	t.Row("Since:", cli.Since(c.Since.UnixMilli()))
	t.Row("In:", connectionRate(c.BytesIn)+", "+cli.KnownBytes(c.BytesIn.Total)+" in total")
	t.Row("Out:", connectionRate(c.BytesOut)+", "+cli.KnownBytes(c.BytesOut.Total)+" in total")
	for _, row := range rows {
		t.Row("User:", cli.Dash(row.User))
		t.Row("Client ID:", cli.Dash(row.ClientID))
		t.Row("Software:", cli.Dash(row.Software))
	}
	t.Write(w)
}
