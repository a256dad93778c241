package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

var countHeads = []string{"READY", "IN FLIGHT", "DELAYED", "DEAD", "OLDEST", "STOPPED", "DEAD LETTERS"}

// countsAtOnce bounds the concurrent requests of a list.
const countsAtOnce = 16

// countAll returns the figures of queues. If only those with a partition without a leader cannot be counted, their
// counts are -1, and it returns the list together with an error. After any other error, the list is nil.
func countAll(ctx context.Context, a *cli.App, c *client.Client, queues ...*client.Queue) ([]countsJSON, error) {
	list := make([]countsJSON, len(queues))
	var uncounted atomic.Int64
	g, counting := errgroup.WithContext(ctx)
	g.SetLimit(countsAtOnce)
	for i, stop := range a.StopsOf(ctx, c, queues...) {
		list[i] = countsJSON{QueueCounts: client.QueueCounts{Ready: -1, Locked: -1, Waiting: -1}, Stop: stop}
		offline := strings.Contains(stop.State, "offline")
		g.Go(func() error {
			if !offline || uncounted.Load() == 0 { // the list waits for elections only once
				n, err := queues[i].Count(counting)
				if err == nil || !offline {
					list[i].QueueCounts = n
					return err
				}
			}
			uncounted.Add(1)
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	if n := uncounted.Load(); n > 0 {
		return list, cli.WithCode(cli.ExitUnavailable,
			fmt.Errorf("%s not counted, because partitions have no leader", cli.Count64(n, "queue")))
	}
	for i, d := range deadLettersOf(ctx, a, c, queues...) {
		list[i].DeadLetters = d
	}
	return list, nil
}

// writeCounts writes a table, and the advice on its stopped rows. The table has no column of names if head is empty.
func writeCounts(w io.Writer, head string, names []string, list []countsJSON) {
	t := cli.NewTable(append(strings.Fields(head), countHeads...)...)
	var stops cli.StopColumn
	for i, c := range list {
		var cells []any
		if head != "" {
			cells = append(cells, names[i])
		}
		t.Row(append(cells, cli.Known(c.Ready), cli.Known(c.Locked), cli.Known(c.Waiting), c.deadCount(),
			cli.Since(cli.MillisOf(c.Oldest)), stops.Cell(c.Stop), c.deadRoutes())...)
	}
	t.Write(w)
	stops.WriteAdvice(w)
}

func listQueues(ctx context.Context, a *cli.App, c *client.Client) error {
	topics, err := c.Admin().ListTopics(ctx, false)
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(topics, func(t client.TopicSummary) bool { return !t.Queue })
	names, handles := make([]string, len(topics)), make([]*client.Queue, len(topics))
	for i, t := range topics {
		names[i], handles[i] = topicname.Shown(t.Topic), c.Queue(t.Topic)
	}
	counts, err := countAll(ctx, a, c, handles...)
	if counts == nil {
		return err
	}
	queues := make([]QueueJSON, len(topics))
	for i, t := range topics {
		queues[i] = QueueJSON{t.Topic, names[i], counts[i]}
	}
	return errors.Join(err, a.Emit(queues, func(w io.Writer) { writeCounts(w, "QUEUE", names, counts) }))
}

func listSubscriptions(ctx context.Context, a *cli.App, c *client.Client, queue string) error {
	type subscription struct {
		Name string `json:"subscription"`
		countsJSON
	}
	names, err := c.Queue(queue).Subscriptions(ctx)
	if err != nil {
		return err
	}
	handles := make([]*client.Queue, len(names))
	for i, name := range names {
		handles[i] = c.Subscription(queue, name)
	}
	counts, err := countAll(ctx, a, c, handles...)
	if counts == nil {
		return err
	}
	list := make([]subscription, len(names))
	for i, name := range names {
		list[i] = subscription{name, counts[i]}
	}
	return errors.Join(err, a.Emit(list, func(w io.Writer) { writeCounts(w, "SUBSCRIPTION", names, counts) }))
}
