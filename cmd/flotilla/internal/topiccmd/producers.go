package topiccmd

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func topicProducersCommand(a *cli.App) *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use:   "producers TOPIC",
		Short: "List who has written to a topic or queue in the last hour",
		Long: `List the clients that have written to a topic or queue in the last hour, in any protocol. The
busiest come first. Users and hosts appear only with the permission to describe the cluster.

If a broker does not answer, the command lists what the others know and exits with code 4.`,
		Example: "  flotilla topic producers orders\n  flotilla topic producers orders -o json",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ListTopicProducers(cmd.Context(), args[0], limit)
				if err != nil {
					return err
				}
				err = a.Emit(producersToJSON(&list), func(w io.Writer) { writeProducers(w, &list) })
				return cmp.Or(err, cli.NoAnswerFrom(list.MissingBrokers))
			})
		},
	}
	cmd.Flags().IntVar(&limit, "limit", 100, "number of producers to list, at most 5000")
	cli.CLIOnly(cmd, "limit")
	return cmd
}

// producersJSON is the JSON of topic producers.
type producersJSON struct {
	Producers      []producerJSON `json:"producers"`
	Omitted        int64          `json:"omitted"`
	MissingBrokers []int32        `json:"missingBrokers"`
}

type producerJSON struct {
	Protocol          string    `json:"protocol"`
	User              string    `json:"user"`
	Host              string    `json:"host"`
	ClientID          string    `json:"clientId"`
	Exchange          string    `json:"exchange"`
	Others            bool      `json:"others"`
	LastWrite         time.Time `json:"lastWrite"`
	Messages          int64     `json:"messages"`
	Bytes             int64     `json:"bytes"`
	MessagesPerSecond float64   `json:"messagesPerSecond"`
	BytesPerSecond    float64   `json:"bytesPerSecond"`
}

func producersToJSON(list *client.TopicProducerList) producersJSON {
	view := producersJSON{Producers: []producerJSON{}, Omitted: list.Omitted,
		MissingBrokers: cli.OrEmpty(list.MissingBrokers)}
	for _, p := range list.Producers {
		view.Producers = append(view.Producers, producerJSON{Protocol: p.Protocol, User: p.User, Host: p.Host,
			ClientID: p.ClientID, Exchange: p.Exchange, Others: p.Others, LastWrite: p.LastWrite.UTC(),
			Messages: p.Messages.Total, Bytes: p.Bytes.Total, MessagesPerSecond: p.Messages.PerSecond,
			BytesPerSecond: p.Bytes.PerSecond})
	}
	return view
}

func writeProducers(w io.Writer, list *client.TopicProducerList) {
	if len(list.Producers) == 0 {
		cli.Printf(w, "No producers in the last hour, or since the brokers started.\n")
		return
	}
	t := cli.NewTable("PROTOCOL", "USER", "CLIENT", "HOST", "EXCHANGE", "MESSAGES/S", "BYTES/S", "LAST WRITE")
	for _, p := range list.Producers {
		name := cli.Dash(p.ClientID)
		if p.Others {
			name = "(all others)"
		}
		t.Row(p.Protocol, cli.Dash(p.User), name, cli.Dash(p.Host), cli.Dash(p.Exchange),
			fmt.Sprintf("%.1f", p.Messages.PerSecond), cli.KnownBytes(int64(p.Bytes.PerSecond+0.5)),
			cli.Since(p.LastWrite.UnixMilli()))
	}
	t.Write(w)
	if list.Omitted > 0 {
		cli.Printf(w, "Not shown: %s. Use --limit.\n", cli.Count64(list.Omitted, "producer"))
	}
}
