package overview

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/shell"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

const (
	// growingMinutes is in how many minutes in a row a dead-letter queue must have got messages to be urgent.
	growingMinutes = 3
	minutePoints   = int(time.Minute / api.HistoryStep)
)

// queueConcerns finds the stalled and the paused readers, and the dead letters. A pause is not urgent, because somebody
// has chosen it.
func queueConcerns(ctx context.Context, b api.Broker) (out []Concern) {
	found, err := readers.ConcernsOf(ctx, b)
	if err != nil {
		return unchecked("queues", err)
	}
	stalled, paused, letters := found.Stalled.Entries, found.Paused.Entries, found.DeadLetters.Entries
	for _, e := range stalled[:min(len(stalled), concernsMax)] {
		out = append(out, concernOfStall(e))
	}
	for _, e := range paused[:min(len(paused), concernsMax)] {
		what := fmt.Sprintf("The %s %s gets no messages.", e.Kind.Title(), e.Kind.Shown(e.Name))
		out = append(out, Concern{What: what, Next: e.AdviceText(" "), Reader: e})
	}
	for _, e := range letters[:min(len(letters), concernsMax)] {
		// Without a history, the finding is a notice.
		series, _ := b.History(ctx,
			api.HistoryRequest{Type: api.ResourceTopic, Name: e.Topic, Points: growingMinutes * minutePoints})
		out = append(out, concernOfDeadLetters(e, series))
	}
	if max(len(stalled), len(paused), len(letters)) > concernsMax {
		out = append(out, Concern{What: "More readers are stuck, are paused or hold dead letters.",
			Next: "List them: " + shell.Command("topic", "find-readers")})
	}
	return out
}

func concernOfStall(e readers.Entry) Concern {
	who := fmt.Sprintf("The %s %s", e.Kind.Title(), e.Kind.Shown(e.Name))
	quiet := counted(int64(e.Stall.For/time.Minute), "minute")
	see := commandOn(topicname.Shown(e.Topic), "topic", "readers")
	if e.Stall.InFlight == 0 {
		return Concern{Reader: e,
			What: fmt.Sprintf("%s has acknowledged nothing for %s, and its backlog has grown to %s.", who, quiet,
				counted(e.Backlog, "message")),
			Next: "That is normal between the runs of a job. Otherwise, start or restart its workers: " + see}
	}
	return Concern{Reader: e, Urgent: e.Stall.Grows,
		What: fmt.Sprintf("%s is stuck: its workers hold %s, and have acknowledged nothing for %s. Its backlog is %s.",
			who, counted(e.Stall.InFlight, "message"), quiet, counted(e.Backlog, "message")),
		Next: "Unless a job takes that long, read the workers' logs and restart them: " + see}
}

// concernOfDeadLetters takes the history of the queue's topic.
func concernOfDeadLetters(e readers.Entry, series []api.Series) Concern {
	name := topicname.Shown(e.Topic)
	c := Concern{What: fmt.Sprintf("Dead-letter queue %s holds %s", name, counted(e.Backlog, "message")),
		Next:   "Fix the cause, and redrive them: " + commandOn(name, "queue", "redrive"),
		Urgent: keepsGrowing(series), Reader: e}
	if c.Urgent {
		c.What += ", and keeps growing"
	}
	c.What += "."
	return c
}

// keepsGrowing goes by bytes, because a rate of less than one record per second can be rounded to 0.
func keepsGrowing(series []api.Series) bool {
	bytes := Sum(series, api.ProducedBytes, nil)
	if len(bytes) < growingMinutes*minutePoints {
		return false
	}
	for minute := range slices.Chunk(bytes[len(bytes)-growingMinutes*minutePoints:], minutePoints) {
		if slices.Max(minute) <= 0 {
			return false
		}
	}
	return true
}
