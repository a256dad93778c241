package topiccmd

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

const (
	// historyPoints is an hour of points.
	historyPoints = 720
	// historyRows bounds the rows of the table, so that it fits on a screen.
	historyRows = 20
)

func readerHistoryCommand(a *cli.App) *cobra.Command {
	return onReader(a, &cobra.Command{
		Use:   "reader-history TOPIC READER",
		Short: "Show a reader's backlog, oldest message and acknowledgement rate over the last hour",
		Long: `Show a reader's backlog, the age of its oldest message and its acknowledgements per second over the
last hour. Each row of the table has the highest values of its period. JSON has a point every 5
seconds, with the newest last, and -1 for a point that is unknown.

The brokers always keep the history of the readers with the largest backlogs. That of any other reader
begins with this command, and continues for an hour. A queue's own workers have the name of the queue.`,
		Example: "  flotilla topic reader-history orders billing\n  flotilla topic reader-history jobs jobs -o json",
	}, nil, func(ctx context.Context, admin *client.Admin, r client.ReaderRef) error {
		h, err := admin.ReaderHistory(ctx, r, historyPoints)
		if err != nil {
			return err
		}
		view := readerHistoryJSON{StepMs: h.Step.Milliseconds(), Backlog: cli.OrEmpty(h.Backlog),
			OldestAgeMs: cli.OrEmpty(h.OldestAgeMs), AcksPerSecond: cli.OrEmpty(h.AcksPerSecond)}
		return a.Emit(view, func(w io.Writer) { writeReaderHistory(w, &h) })
	})
}

// readerHistoryJSON is the JSON of topic reader-history.
type readerHistoryJSON struct {
	StepMs        int64   `json:"stepMs"`
	Backlog       []int64 `json:"backlog"`
	OldestAgeMs   []int64 `json:"oldestAgeMs"`
	AcksPerSecond []int64 `json:"acksPerSecond"`
}

func writeReaderHistory(w io.Writer, h *client.ReaderHistory) {
	n := min(len(h.Backlog), len(h.OldestAgeMs), len(h.AcksPerSecond))
	if n == 0 {
		cli.Printf(w, "There are no samples yet. They begin within about 10 seconds.\n")
		return
	}
	t := cli.NewTable("UNTIL", "BACKLOG", "OLDEST", "ACKS/S")
	perRow := (n + historyRows - 1) / historyRows
	for end := (n-1)%perRow + 1; end <= n; end += perRow {
		highest := func(points []int64) int64 { return slices.Max(points[max(0, end-perRow):end]) }
		until := "now"
		if end < n {
			until = (time.Duration(n-end) * h.Step).String() + " ago"
		}
		t.Row(until, cli.Known(highest(h.Backlog)), cli.LagTime(highest(h.OldestAgeMs)), cli.Known(highest(h.AcksPerSecond)))
	}
	t.Write(w)
}
