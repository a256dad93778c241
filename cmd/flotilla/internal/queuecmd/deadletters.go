package queuecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// deadColumnHelp explains the columns of countHeads that concern dead letters.
const deadColumnHelp = "" +
	`DEAD counts the dead letters that come from the queue and are still in its dead-letter targets, or
on their way there. It leaves out those of other queues that share a target. DEAD LETTERS names the
targets of a queue and the sources of a dead-letter queue, and says if DEAD is only a lower bound.`

// namesShown is how many targets or sources a table cell names.
const namesShown = 3

// countsJSON has the figures of a queue or subscription. DeadLetters is nil if the broker could not describe them.
type countsJSON struct {
	client.QueueCounts
	DeadLetters *client.DeadLetters `json:"deadLetters,omitempty"`
	Stop        client.DeliveryStop `json:"stop,omitzero"`
}

// deadCount is always a number, because scripts read its column. deadRoutes says when it is a lower bound.
func (c countsJSON) deadCount() int64 {
	n := c.Dead
	if c.DeadLetters != nil {
		for _, t := range c.DeadLetters.Targets {
			n += max(t.Messages, 0)
		}
	}
	return n
}

func (c countsJSON) deadRoutes() string {
	d := c.DeadLetters
	if d == nil {
		return "not counted"
	}
	var targets, parts []string
	partial := d.Incomplete
	for _, t := range d.Targets {
		targets = append(targets, t.Topic)
		partial = partial || t.AtLeast || t.Messages < 0
	}
	if d.SourceCount > 0 {
		parts = append(parts, "from "+firstNames(d.Sources, d.SourceCount))
	}
	if len(targets) > 0 {
		parts = append(parts, "to "+firstNames(targets, len(targets)))
	}
	if partial {
		parts = append(parts, "not all counted")
	}
	return cli.Dash(strings.Join(parts, "; "))
}

func firstNames(names []string, total int) string {
	names = slices.Clone(names[:min(len(names), namesShown)])
	for i, name := range names {
		names[i] = topicname.Shown(name)
	}
	if total > len(names) {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), total-len(names))
	}
	return strings.Join(names, ", ")
}

// deadLettersOf returns an entry for each queue. If the broker cannot describe dead letters, for example because it is
// older, the entries are nil and the command shows the other figures with a warning.
func deadLettersOf(ctx context.Context, a *cli.App, c *client.Client, queues ...*client.Queue) []*client.DeadLetters {
	out := make([]*client.DeadLetters, len(queues))
	list, err := c.Admin().DescribeDeadLetters(ctx, queues...)
	if err != nil {
		cli.Printf(a.Stderr, "warning: dead letters are not counted: %v\n", err)
	}
	for i := range min(len(list), len(out)) {
		out[i] = &list[i]
	}
	return out
}
