package clustercmd

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// clientsJSON is the JSON of 'cluster clients'.
type clientsJSON struct {
	Clients            []clientJSON `json:"clients"`
	MissingBrokers     []int32      `json:"missingBrokers,omitempty"`
	OmittedConnections int32        `json:"omittedConnections,omitempty"`
}

type clientJSON struct {
	Broker          int32     `json:"broker"`
	Listener        string    `json:"listener"`
	Host            string    `json:"host"`
	ClientID        string    `json:"clientId,omitempty"`
	Software        string    `json:"software,omitempty"`
	SoftwareVersion string    `json:"softwareVersion,omitempty"`
	Connections     int32     `json:"connections"`
	Since           time.Time `json:"since"`
}

func clusterClientsCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "clients",
		Short: "List connected Kafka clients",
		Long: `List the Kafka clients connected to all brokers. Connections with the same host, client.id and
software share a row. Clients older than Kafka 2.4 do not report their software.

"flotilla connection list" shows the connections of all protocols, with their users and rates.`,
		Example: "  flotilla cluster clients\n  flotilla cluster clients -o json | jq '.clients[].software'",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				l, err := admin.ListClients(cmd.Context())
				if err != nil {
					return err
				}
				view := ClientsToJSON(&l)
				return a.Emit(view, func(w io.Writer) { WriteClients(w, view) })
			})
		},
	}
}

func ClientsToJSON(l *client.ClientList) *clientsJSON {
	view := &clientsJSON{Clients: []clientJSON{}, MissingBrokers: l.MissingBrokers,
		OmittedConnections: l.OmittedConnections}
	for _, c := range l.Clients {
		view.Clients = append(view.Clients, clientJSON(c))
	}
	return view
}

func WriteClients(w io.Writer, l *clientsJSON) {
	if len(l.Clients) == 0 {
		fmt.Fprintln(w, "no client is connected")
	} else {
		t := cli.NewTable("BROKER", "LISTENER", "HOST", "CLIENT ID", "SOFTWARE", "VERSION", "CONNECTIONS", "SINCE")
		for _, c := range l.Clients {
			t.Row(c.Broker, listenerLabel(c.Listener), c.Host, cli.Dash(c.ClientID), cli.Dash(c.Software),
				cli.Dash(c.SoftwareVersion), c.Connections, c.Since.UTC().Format(time.RFC3339))
		}
		t.Write(w)
	}
	if l.OmittedConnections > 0 {
		fmt.Fprintf(w, "and %s more\n", cli.Count(int(l.OmittedConnections), "connection"))
	}
	for _, id := range l.MissingBrokers {
		fmt.Fprintf(w, "broker %d did not answer\n", id)
	}
}
