package queuecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/flagrules"
)

// refuseInputFlags is for messages that are given as arguments, to which those flags do not apply.
func refuseInputFlags(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		if flagrules.Typed(flags, f.Name) {
			err = cli.UsageErrorf("--%s applies to a file or standard input, not to messages in the arguments", f.Name)
		}
	})
	return err
}

// requirePriorities refuses a queue that would ignore a priority. It only warns where that is uncertain: a subscription
// has settings of its own, and a sender may lack the permission to look.
func requirePriorities(ctx context.Context, a *cli.App, queue string) error {
	return a.WithClient(func(c *client.Client) error {
		q, err := findQueue(ctx, c, queue, "")
		if err != nil {
			return err
		}
		enabled, lookupErr := hasPriorities(ctx, c.Admin(), queue)
		if enabled {
			return nil
		}
		subscriptions, err := q.Subscriptions(ctx)
		if cmp.Or(lookupErr, err) != nil || len(subscriptions) > 0 {
			cli.Printf(a.Stderr, "warning: --priority takes effect only where %s or a subscription of it has "+
				"queue.priorities=true\n", queue)
			return nil
		}
		return cli.WithCode(cli.ExitRefused, fmt.Errorf("queue %s has no priorities, so nothing was sent: omit "+
			"--priority, or run 'flotilla topic alter %[1]s --set queue.priorities=true'", queue))
	})
}

// hasPriorities includes the queues that AMQP and JMS clients have declared with priorities.
func hasPriorities(ctx context.Context, admin *client.Admin, topic string) (bool, error) {
	t, err := admin.DescribeTopic(ctx, topic)
	if err != nil {
		return false, err
	}
	for _, s := range t.Settings {
		if (s.Key == "queue.priorities" || s.Key == "amqp.priorities") && s.Value == "true" {
			return true, nil
		}
	}
	queues, err := admin.ListRoutedQueues(ctx, "")
	return slices.ContainsFunc(queues, func(q client.RoutedQueue) bool {
		var arguments struct {
			MaxPriority float64 `json:"x-max-priority"`
		}
		err := json.Unmarshal(q.Arguments, &arguments)
		return err == nil && q.Topic == topic && arguments.MaxPriority > 0
	}), err
}
