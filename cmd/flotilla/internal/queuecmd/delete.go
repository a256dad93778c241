package queuecmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

func queueDeleteCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete QUEUE",
		Short: "Delete a queue with all its messages",
		Long: `Delete a queue with all its messages and subscriptions. Its dead-letter queue stays. If the queue is
a subscription, its topic stays too. This cannot be undone. Confirm at the prompt, or pass --yes.`,
		Example: "  flotilla queue delete mails --yes",
		Args:    cli.ExactArgs("QUEUE"),
	}
	yes := cmd.Flags().BoolP("yes", "y", false, "skip the confirmation prompt")
	cli.CLIOnly(cmd, "yes")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, name := cmd.Context(), topicname.Shown(args[0])
		if err := a.Confirm(ctx, *yes, "delete queue "+name+" with all its messages"); err != nil {
			return err
		}
		if err := a.WithClient(func(c *client.Client) error { return deleteQueue(ctx, c, args[0]) }); err != nil {
			return err
		}
		return a.Emit(struct {
			Deleted string `json:"deleted"`
		}{args[0]}, func(w io.Writer) { cli.Printf(w, "deleted queue %s\n", name) })
	}
	return cmd
}

// deleteQueue refuses a topic that is no queue.
func deleteQueue(ctx context.Context, c *client.Client, queue string) error {
	topic, subscription, err := locateQueue(ctx, c, queue)
	if err != nil {
		return err
	}
	if subscription != "" {
		return c.Subscription(topic, subscription).Drop(ctx)
	}
	return c.Admin().DeleteTopic(ctx, topic)
}
