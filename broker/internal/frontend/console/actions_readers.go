package console

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/replay"
)

var (
	readerField = field{Name: "reader", Label: "Reader", Kind: "exact",
		Hint: "A queue's own workers and an Iceberg table have the name of the topic."}
	readerKindField = field{Name: "kind", Label: "Kind", Kind: "choice", Options: readerKindOptions()}
)

func readerKindOptions() (options []option) {
	for _, kind := range readers.Kinds() {
		options = append(options, option{string(kind), kind.Title()})
	}
	return options
}

var readerActions = []action{
	{
		Name: "reset-reader", Group: "Readers", Title: "Reset a reader", Button: "Reset reader", Danger: true,
		Does: "topic reset-reader", plan: planResetReader, run: runOnReader(readers.Reset),
		About: "Skips or replays messages. Messages before the new position count as acknowledged.",
		Fields: []field{topicField, readerKindField, readerField,
			{Name: "to", Label: "Reset to", Kind: "choice",
				Options: []option{{"earliest", "the oldest message"}, {"latest", "the end"}, {"time", "a time"}}},
			{Name: "at", Label: "Time", Kind: "text", Optional: true, Hint: "Such as 2026-01-31 15:04 +01:00, or -1h."}},
	},
	{
		Name: "pause-reader", Group: "Readers", Title: "Pause a reader", Button: "Pause",
		Does: "topic pause-reader", plan: planOnReader(readers.Pause), run: runOnReader(readers.Pause),
		About:  "Stops deliveries. Clients stay connected and can acknowledge what they have, and messages still expire.",
		Fields: []field{topicField, readerKindField, readerField},
	},
	{
		Name: "resume-reader", Group: "Readers", Title: "Resume a reader", Button: "Resume",
		Does: "topic resume-reader", plan: planOnReader(readers.Resume), run: runOnReader(readers.Resume),
		About: "Resumes the deliveries to a paused reader.", Fields: []field{topicField, readerKindField, readerField},
	},
	{
		Name: "delete-reader", Group: "Readers", Title: "Delete a reader", Button: "Delete reader", Danger: true,
		Does: "topic delete-reader", plan: planOnReader(readers.Delete), run: runOnReader(readers.Delete),
		About:  "Deletes a reader with its position. The topic and its records stay.",
		Fields: []field{topicField, readerKindField, readerField},
	},
}

// actionsOnReader links to the actions that a reader supports in its present state.
func actionsOnReader(r readerRow) (out []readerAnchor) {
	pause := readers.Pause
	if r.Paused {
		pause = readers.Resume
	}
	for _, a := range []readers.Action{pause, readers.Reset, readers.Delete} {
		if !r.Kind.Supports(a) {
			continue
		}
		pairs := []any{"action", string(a) + "-reader", "topic", r.Topic, "kind", r.Kind, "reader", r.Name}
		if a != readers.Reset { // a reset first needs its target
			pairs = append(pairs, "plan", 1)
		}
		out = append(out, readerAnchor{Text: strings.ToUpper(string(a[:1])) + string(a[1:]), Link: link("/do", pairs...),
			Danger: a == readers.Delete})
	}
	return out
}

// alterReader returns the request of a form. The reader is looked up, because the request must state its exact kind.
func (f form) alterReader(ctx context.Context, b Broker, a readers.Action) (readers.AlterRequest, readerRow, error) {
	r, _, err := findReader(ctx, b, f["topic"], readers.Kind(f["kind"]), f["reader"])
	req := readers.AlterRequest{Topic: r.Topic, Kind: r.Kind, Name: r.Name, Action: a}
	if err != nil || a != readers.Reset {
		return req, r, err
	}
	switch f["to"] {
	case "earliest":
		req.To.Kind = api.PositionEarliest
	case "latest":
		req.To.Kind = api.PositionLatest
	case "time":
		req.To.Kind = api.PositionTimestamp
		req.To.Timestamp, err = parseTime(f["at"])
	default:
		err = api.Errorf(api.CodeInvalidRequest, "a reset target is required")
	}
	return req, r, err
}

func readerCommand(req readers.AlterRequest, flags ...string) string {
	return topicCommand(string(req.Action)+"-reader", shownNames(req.Topic, req.Kind, req.Name),
		append([]string{"--kind", string(req.Kind)}, flags...)...)
}

func planResetReader(ctx context.Context, b Broker, f form) (plan, error) {
	req, r, err := f.alterReader(ctx, b, readers.Reset)
	if err != nil {
		return plan{}, err
	}
	req.DryRun = true
	altered, err := readers.Alter(ctx, b.(api.Broker), req)
	if err != nil {
		return plan{}, err
	}
	to, soughtMs := f["to"], int64(replay.NoTime)
	if to == "time" {
		to += ":" + f["at"]
		soughtMs = req.To.Timestamp
	}
	p := plan{table: table{Heads: []string{"Partition", "Now", "Then", "Effect"}},
		Command: readerCommand(req, "--to", to, "--execute")}
	var skipped, repeated int64
	gaps := gapFinder{}
	var resets []api.OffsetReset
	for _, m := range altered.Moves {
		tp := api.TopicPartition{Topic: req.Topic, Partition: m.Partition}
		resets = append(resets, api.OffsetReset{TopicPartition: tp, From: m.From, To: m.To})
		skips := gaps.find(ctx, b, tp)
		from, effect := strconv.FormatInt(int64(m.From), 10), "stays"
		switch {
		case m.From < 0:
			from, effect = "–", "starts here"
		case m.To > m.From:
			skipped += skips.Distance(m.From, m.To)
			effect = "skips " + countOf(skips.Distance(m.From, m.To))
		case m.To < m.From:
			repeated += skips.Distance(m.To, m.From)
			effect = "gets " + countOf(skips.Distance(m.To, m.From)) + " again"
		}
		p.row(strconv.Itoa(int(m.Partition)), from, strconv.FormatInt(int64(m.To), 10), effect)
	}
	if soughtMs != replay.NoTime {
		p.checkBounds(ctx, b, resets, replay.Target{TimeMs: &soughtMs})
	}
	p.addLandings(ctx, b, gaps, resets, soughtMs)
	p.Text = fmt.Sprintf("The %s %s skips up to %s and gets %s again.", r.Kind.Title(), r.Name, plural(skipped, "message"),
		countOf(repeated))
	return p, nil
}

// planOnReader previews an action whose dry run checks only the ACLs and the kind of the reader.
func planOnReader(a readers.Action) func(context.Context, Broker, form) (plan, error) {
	return func(ctx context.Context, b Broker, f form) (plan, error) {
		req, r, err := f.alterReader(ctx, b, a)
		if err != nil {
			return plan{}, err
		}
		req.DryRun = true
		if _, err := readers.Alter(ctx, b.(api.Broker), req); err != nil {
			return plan{}, err
		}
		p := plan{Command: readerCommand(req), State: fmt.Sprint(r.Kind, topicIDs(b, r.Topic))}
		what := fmt.Sprintf("the %s %s of topic %s", r.Kind.Title(), r.Name, r.Topic)
		if r.Backlog != readers.Unknown {
			what += ", with its backlog of " + plural(r.Backlog, "message")
		}
		switch {
		case a == readers.Pause:
			p.Text, p.Nothing = "Pauses "+what+".", r.Paused
		case a == readers.Resume:
			p.Text, p.Nothing = "Resumes "+what+".", !r.Paused
		case r.Kind == readers.MQTTSession:
			p.Text = "Deletes " + what + ", and the session's subscriptions to all other topics."
		case r.Clients > 0:
			return plan{}, readers.RefuseConnected(a, r.Reader)
		default:
			p.Text = "Deletes " + what + "."
		}
		return p, nil
	}
}

func runOnReader(a readers.Action) func(context.Context, Broker, form) (string, error) {
	return func(ctx context.Context, b Broker, f form) (string, error) {
		req, r, err := f.alterReader(ctx, b, a)
		if err != nil {
			return "", err
		}
		_, err = readers.Alter(ctx, b.(api.Broker), req)
		if a == readers.Delete {
			return link("/readers", "topic", r.Topic), err
		}
		return r.Link(), err
	}
}
