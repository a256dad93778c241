package topiccmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

func findReadersCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "find-readers [TEXT]",
		Short: "List the readers of all topics, beginning with the largest backlog",
		Long: `List the consumer groups, queues, subscriptions, Kinesis consumers, MQTT sessions and Iceberg tables
of all topics, or those that have TEXT in their name or in their topic's name. BACKLOG is an upper
bound: 'flotilla topic readers' has the exact figures, and also lists the readers that end with their
connection.

If the readers of some topics are unavailable, the command lists the others and exits with code 4.`,
		Example: "  flotilla topic find-readers\n  flotilla topic find-readers billing --kind subscription",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.ExactArgs("TEXT")(cmd, args)
			}
			return nil
		},
	}
	kind := cmd.Flags().String("kind", "", "list only the readers of this kind")
	cli.CLIOnly(cmd, "kind")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.WithAdmin(func(admin *client.Admin) error {
			found, err := admin.FindReaders(cmd.Context(), strings.Join(args, ""), *kind)
			if err != nil {
				return err
			}
			err = a.Emit(foundToJSON(&found), func(w io.Writer) { writeFoundReaders(w, &found) })
			if err != nil || found.IncompleteTopics == 0 {
				return err
			}
			return cli.WithCode(cli.ExitUnavailable,
				fmt.Errorf("readers of %s may be missing", cli.Count(found.IncompleteTopics, "topic")))
		})
	}
	return cmd
}

// foundReadersJSON is the JSON of topic find-readers.
type foundReadersJSON struct {
	Readers          []foundReaderJSON `json:"readers"`
	Omitted          int64             `json:"omitted"`
	IncompleteTopics int               `json:"incompleteTopics"`
}

// foundReaderJSON has null for a backlog that is unknown.
type foundReaderJSON struct {
	Topic   string `json:"topic"`
	Name    string `json:"name"`
	Kind    string `json:"kind"`
	Backlog *int64 `json:"backlog"`

	Stop client.DeliveryStop `json:"stop,omitzero"`
}

func foundToJSON(found *client.FoundReaders) foundReadersJSON {
	view := foundReadersJSON{Readers: []foundReaderJSON{}, Omitted: found.Omitted,
		IncompleteTopics: found.IncompleteTopics}
	for _, r := range found.Readers {
		one := foundReaderJSON{Topic: r.Topic, Name: r.Name, Kind: r.Kind, Stop: r.Stop}
		if r.Backlog >= 0 {
			one.Backlog = &r.Backlog
		}
		view.Readers = append(view.Readers, one)
	}
	return view
}

func writeFoundReaders(w io.Writer, found *client.FoundReaders) {
	t := cli.NewTable("TOPIC", "READER", "KIND", "BACKLOG", "STOPPED")
	var stops cli.StopColumn
	for _, r := range found.Readers {
		t.Row(topicname.Shown(r.Topic), cli.ReaderName(r.Kind, r.Name), r.Kind, cli.Known(r.Backlog), stops.Cell(r.Stop))
	}
	t.Write(w)
	stops.WriteAdvice(w)
	if found.Omitted > 0 {
		cli.Printf(w, "%s not shown. Narrow the search to see them.\n", cli.Count64(found.Omitted, "further reader"))
	}
}
