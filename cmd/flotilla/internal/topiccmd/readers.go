package topiccmd

import (
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func topicReadersCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "readers TOPIC [READER]",
		Short: "List the readers of a topic, with their backlogs",
		Long: `List the consumer groups, share groups, queue workers, subscriptions, Kinesis consumers, MQTT
sessions and the Iceberg table that read a topic, or only those named READER.

BACKLOG counts the unacknowledged messages, including those in flight. A dash, or null in JSON, is a
figure that the broker cannot tell. If some kinds of readers are unavailable, the command lists the
others, says why, and exits with code 4.`,
		Example: "  flotilla topic readers orders\n  flotilla topic readers orders billing -o json",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.ExactArgs("TOPIC", "READER")(cmd, args)
			}
			return cli.ExactArgs("TOPIC")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ListReaders(cmd.Context(), args[0], strings.Join(args[1:], ""))
				if err != nil {
					return err
				}
				if err := a.Emit(readersToJSON(&list), func(w io.Writer) { writeReaders(w, &list) }); err != nil {
					return err
				}
				if len(args) > 1 && len(list.Readers) == 0 {
					return errNoReader(&list, args[0], args[1])
				}
				return errUnavailable(&list)
			})
		},
	}
}

// errUnavailable returns nil for a list that no source is missing from.
func errUnavailable(list *client.ReaderList) error {
	var parts []string
	for _, u := range list.Unavailable {
		parts = append(parts, strings.Join(u.Kinds, ", ")+": "+u.Reason)
	}
	if parts == nil {
		return nil
	}
	return cli.WithCode(cli.ExitUnavailable, errors.New("some readers are unavailable: "+strings.Join(parts, "; ")))
}

// readersJSON is the JSON of topic readers.
type readersJSON struct {
	Readers     []readerJSON      `json:"readers"`
	Unavailable []unavailableJSON `json:"unavailable"`
	Omitted     int64             `json:"omitted"`
}

// readerJSON has null for a figure that is unknown.
type readerJSON struct {
	Name        string `json:"name"`
	Kind        string `json:"kind"`
	Protocol    string `json:"protocol"`
	Durable     bool   `json:"durable"`
	Paused      bool   `json:"paused"`
	Backlog     *int64 `json:"backlog"`
	OldestAgeMs *int64 `json:"oldestAgeMs"`
	InFlight    *int64 `json:"inFlight"`
	Clients     *int64 `json:"clients"`

	DeadLetterTopic string              `json:"deadLetterTopic,omitempty"`
	Stop            client.DeliveryStop `json:"stop,omitzero"`
}

type unavailableJSON struct {
	Kinds  []string `json:"kinds"`
	Reason string   `json:"reason"`
}

func readersToJSON(list *client.ReaderList) readersJSON {
	known := func(figure int64) *int64 {
		if figure < 0 {
			return nil
		}
		return &figure
	}
	view := readersJSON{Readers: []readerJSON{}, Unavailable: []unavailableJSON{}, Omitted: list.Omitted}
	for _, r := range list.Readers {
		view.Readers = append(view.Readers, readerJSON{Name: r.Name, Kind: r.Kind, Protocol: r.Protocol,
			Durable: r.Durable, Paused: r.Paused, Backlog: known(r.Backlog), OldestAgeMs: known(r.OldestAge.Milliseconds()),
			InFlight: known(r.InFlight), Clients: known(r.Clients), DeadLetterTopic: r.DeadLetterTopic, Stop: r.Stop})
	}
	for _, u := range list.Unavailable {
		view.Unavailable = append(view.Unavailable, unavailableJSON(u))
	}
	return view
}

func writeReaders(w io.Writer, list *client.ReaderList) {
	t := cli.NewTable("READER", "KIND", "PROTOCOL", "BACKLOG", "OLDEST", "IN FLIGHT", "CLIENTS", "STOPPED")
	var stops cli.StopColumn
	for _, r := range list.Readers {
		if r.Paused && r.Stop.State == "" { // from an older broker
			r.Stop.State = "paused"
		}
		t.Row(cli.ReaderName(r.Kind, r.Name), r.Kind, r.Protocol, cli.Known(r.Backlog),
			cli.LagTime(r.OldestAge.Milliseconds()), cli.Known(r.InFlight), cli.Known(r.Clients), stops.Cell(r.Stop))
	}
	t.Write(w)
	stops.WriteAdvice(w)
	if list.Omitted > 0 {
		cli.Printf(w, "%s not shown. Name a reader to see it.\n", cli.Count64(list.Omitted, "further reader"))
	}
}
