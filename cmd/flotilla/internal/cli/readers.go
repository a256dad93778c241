package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// adviceMax bounds the lines of advice below a table.
const adviceMax = 10

// NamedAsTopic reports whether a kind of reader has the name of its topic.
func NamedAsTopic(kind string) bool {
	return kind == "queue" || kind == "jms-subscription" || kind == "iceberg-table"
}

// ReaderName returns the name that applications use for a reader.
func ReaderName(kind, name string) string {
	if NamedAsTopic(kind) {
		return topicname.Shown(name)
	}
	return name
}

// StopsOf returns an entry for each queue. If the broker cannot tell, for example because it is older, the state is
// unknown and the command shows the other figures with a warning.
func (a *App) StopsOf(ctx context.Context, c *client.Client, queues ...*client.Queue) []client.DeliveryStop {
	stops, err := c.Admin().DescribeStops(ctx, queues...)
	if ExitCode(err) == ExitNotFound { // an older broker looks for a topic without a name
		err = errors.New("it runs an older release")
	}
	if err != nil {
		Printf(a.Stderr, "warning: the broker cannot tell whether deliveries are stopped: %v\n", err)
		return slices.Repeat([]client.DeliveryStop{{State: "unknown"}}, len(queues))
	}
	return stops
}

// StopColumn fills the column STOPPED of a table, and collects the advice that follows the table.
type StopColumn struct {
	advice []string
	more   bool
}

// Cell returns the cell of one row.
func (c *StopColumn) Cell(stop client.DeliveryStop) string {
	for line := range strings.SplitSeq(stop.Advice, "\n") {
		switch {
		case line == "" || slices.Contains(c.advice, line):
		case len(c.advice) == adviceMax:
			c.more = true
		default:
			c.advice = append(c.advice, line)
		}
	}
	return cmp.Or(stop.State, "no")
}

// WriteAdvice says what ends the stops of the rows.
func (c *StopColumn) WriteAdvice(w io.Writer) {
	for _, line := range c.advice {
		Printf(w, "%s\n", line)
	}
	if c.more {
		fmt.Fprintln(w, "-o json has the advice for the other rows.")
	}
}
