package topiccmd

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/units"
)

// TraceCommand returns the command that shows where one message is.
func TraceCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "trace TOPIC PARTITION@OFFSET",
		Short: "Show the state of one message for every reader of its topic",
		Long: `Show for every reader of a topic, whatever its protocol, whether a message is ready, delayed,
in flight and with whom, done, filtered out, expired or dead-lettered. The state is unknown, with the
reason, where the broker cannot tell. The command changes nothing.

If some kinds of readers are unavailable, it shows the others, says why, and exits with code 4.`,
		Example: "  flotilla trace orders 3@1207\n  flotilla trace orders 3@1207 --reader billing -o json",
		Args:    cli.ExactArgs("TOPIC", "PARTITION@OFFSET"),
	}
	reader := cmd.Flags().String("reader", "", "only the readers with this name")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		partition, offset, err := units.ParsePosition(args[1])
		if err != nil {
			return cli.WithCode(cli.ExitUsage, err)
		}
		return a.WithAdmin(func(admin *client.Admin) error {
			trace, err := admin.TraceMessage(cmd.Context(), client.TopicPartition{Topic: args[0], Partition: partition},
				offset, *reader)
			if err != nil {
				return err
			}
			if err := a.Emit(traceToJSON(&trace), func(w io.Writer) { writeTrace(w, &trace) }); err != nil {
				return err
			}
			if len(trace.Unavailable) > 0 {
				return cli.WithCode(cli.ExitUnavailable, errors.New(strings.Join(trace.Unavailable, "; ")))
			}
			return nil
		})
	}
	return cmd
}

// The JSON of trace leaves out what is unknown or does not apply.
type (
	traceJSON struct {
		Presence         string           `json:"presence"`
		Summary          string           `json:"summary"`
		LogStartOffset   int64            `json:"logStartOffset"`
		LastStableOffset int64            `json:"lastStableOffset"`
		HighWatermark    int64            `json:"highWatermark"`
		Transaction      *transactionJSON `json:"transaction,omitempty"`
		Readers          []progressJSON   `json:"readers"`
		Unavailable      []string         `json:"unavailable"`
		Omitted          int64            `json:"omitted"`
	}
	transactionJSON struct {
		TransactionalID string `json:"transactionalId,omitempty"`
		ProducerID      int64  `json:"producerId"`
		FirstOffset     int64  `json:"firstOffset"`
		SinceMs         int64  `json:"sinceMs"`
	}
	progressJSON struct {
		Name       string          `json:"name"`
		Kind       string          `json:"kind"`
		State      string          `json:"state"`
		Reason     string          `json:"reason,omitempty"`
		UntilMs    int64           `json:"untilMs,omitempty"`
		Deliveries int             `json:"deliveries,omitempty"`
		Consumer   string          `json:"consumer,omitempty"`
		User       string          `json:"user,omitempty"`
		Address    string          `json:"address,omitempty"`
		SinceMs    int64           `json:"sinceMs,omitempty"`
		DeadLetter *deadLetterJSON `json:"deadLetter,omitempty"`
	}
	deadLetterJSON struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		Offset    int64  `json:"offset"`
		Cause     string `json:"cause,omitempty"`
	}
)

func traceToJSON(t *client.MessageTrace) traceJSON {
	ms := func(at time.Time) int64 { return max(cli.MillisOf(at), 0) }
	view := traceJSON{Presence: t.Presence, Summary: t.Summary, LogStartOffset: t.LogStartOffset,
		LastStableOffset: t.LastStableOffset, HighWatermark: t.HighWatermark, Readers: []progressJSON{},
		Unavailable: cli.OrEmpty(t.Unavailable), Omitted: t.Omitted}
	if x := t.Transaction; x != nil {
		view.Transaction = &transactionJSON{x.TransactionalID, x.ProducerID, x.FirstOffset, ms(x.Since)}
	}
	for _, r := range t.Readers {
		p := progressJSON{Name: r.Name, Kind: r.Kind, State: r.State, Reason: r.Reason, UntilMs: ms(r.Until),
			Deliveries: r.Deliveries, Consumer: r.Consumer, User: r.User, Address: r.Address, SinceMs: ms(r.Since)}
		if d := r.DeadLetter; d != nil {
			p.DeadLetter = &deadLetterJSON{d.Topic, d.Partition, d.Offset, d.Cause}
		}
		view.Readers = append(view.Readers, p)
	}
	return view
}

// stateTitles gives the states the words of the other commands. JSON keeps the released values.
var stateTitles = strings.NewReplacer("waiting", "ready", "scheduled", "delayed", "in-flight", "in flight")

func writeTrace(w io.Writer, trace *client.MessageTrace) {
	cli.Printf(w, "%s\n", trace.Summary)
	if len(trace.Readers) == 0 {
		fmt.Fprintln(w, "no readers")
		return
	}
	t := cli.NewTable("READER", "KIND", "STATE", "DETAILS")
	for i := range trace.Readers {
		r := &trace.Readers[i]
		state := stateTitles.Replace(r.State)
		if state == "unknown" && r.DeadLetter != nil {
			state = "probably dead-lettered"
		}
		t.Row(cli.ReaderName(r.Kind, r.Name), r.Kind, state, cli.Dash(detailsOf(r)))
	}
	t.Write(w)
	if trace.Omitted > 0 {
		cli.Printf(w, "%s not shown. Name one with --reader.\n", cli.Count64(trace.Omitted, "further reader"))
	}
}

// detailsOf returns whole sentences.
func detailsOf(r *client.MessageProgress) string {
	verb, by, until := "Assigned", " to ", "Due at "
	if r.State == "in-flight" {
		verb, by, until = "Held", " by ", "The lock expires at "
	}
	var holder string
	for _, part := range [][2]string{{by, r.Consumer}, {" as user ", r.User}, {" at ", r.Address}} {
		if part[1] != "" {
			holder += part[0] + part[1]
		}
	}
	if !r.Since.IsZero() {
		holder += " since " + cli.FormatMillis(r.Since.UnixMilli())
	}
	var sentences []string
	if holder != "" {
		sentences = append(sentences, verb+holder+".")
	}
	if r.Deliveries > 0 {
		sentences = append(sentences, "Delivered "+cli.Count(r.Deliveries, "time")+".")
	}
	if !r.Until.IsZero() {
		sentences = append(sentences, until+cli.FormatMillis(r.Until.UnixMilli())+".")
	}
	if d := r.DeadLetter; d != nil {
		place := fmt.Sprintf("Dead letter: %s %d@%d", cli.ReaderName("queue", d.Topic), d.Partition, d.Offset)
		if d.Cause != "" {
			place += " (" + d.Cause + ")"
		}
		sentences = append(sentences, place+".")
	}
	if r.Reason != "" {
		sentences = append(sentences, r.Reason)
	}
	return strings.Join(sentences, " ")
}
