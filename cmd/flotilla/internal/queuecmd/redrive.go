package queuecmd

import (
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/units"
)

func queueRedriveCommand(a *cli.App) *cobra.Command {
	var options client.RedriveOptions
	var messages []string
	cmd := &cobra.Command{
		Use:   "redrive QUEUE",
		Short: "Move dead letters back to their source queues",
		Long: `Move the messages of a dead-letter queue back to their source queues, as new messages. The dead
letters of AMQP and JMS go to the queue in their header x-death. If the command is interrupted, a
few messages may be in both queues.

Anyone who can write to the dead-letter queue can forge a message's source. Messages therefore go
only to queues whose queue.dead.letter.topic names this queue or whose dead-letter exchange routes
to it, and to topics in --allow. A subscription with its own dead-letter topic requires --allow,
and one that is a queue requires --to.`,
		Example: `  flotilla queue redrive mails.dead
  flotilla queue redrive ActiveMQ.DLQ --message 0@17 --to orders.manual`,
		Args: cli.ExactArgs("QUEUE"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			options.Messages, err = parsePositions(messages)
			if err != nil {
				return err
			}
			return withQueue(cmd.Context(), a, args[0], "", func(q *client.Queue) error {
				n, err := q.RedriveWith(cmd.Context(), options)
				where := "back"
				if options.To != "" {
					where = "to " + options.To
				}
				return errors.Join(err, a.Emit(struct {
					Sent int `json:"sent"`
				}{n}, func(w io.Writer) { cli.Printf(w, "sent %s %s\n", cli.Count(n, "message"), where) }))
			})
		},
	}
	fs := cmd.Flags()
	fs.StringArrayVar(&options.Allowed, "allow", nil,
		"additional topic that messages can be redriven to; may be repeated")
	fs.StringVar(&options.To, "to", "", "topic that gets all messages, instead of their source queues")
	fs.StringArrayVar(&messages, "message", nil, "move only the message at PARTITION@OFFSET; may be repeated")
	for _, name := range []string{"allow", "to", "message"} {
		cli.CLIOnly(cmd, name)
	}
	return cmd
}

func parsePositions(texts []string) (list []client.MessagePosition, _ error) {
	for _, text := range texts {
		partition, offset, err := units.ParsePosition(text)
		if err != nil {
			return nil, cli.WrapOption("--message", err)
		}
		list = append(list, client.MessagePosition{Partition: partition, Offset: offset})
	}
	return list, nil
}
