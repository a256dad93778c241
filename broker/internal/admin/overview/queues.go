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
	minutePoints = int(time.Minute / api.HistoryStep)
	growthPoints = int(readers.GrowthWindow / api.HistoryStep)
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
		series, _ := b.History(ctx, api.HistoryRequest{Type: api.ResourceTopic, Name: e.Topic, Points: growthPoints})
		out = append(out, concernOfDeadLetters(e, series))
	}
	if max(len(stalled), len(paused), len(letters)) > concernsMax {
		out = append(out, Concern{What: "More readers acknowledge nothing, are paused or hold dead letters.",
			Next: "List them: " + shell.Command("topic", "find-readers")})
	}
	return out
}

func concernOfStall(e readers.Entry) Concern {
	c := Concern{Reader: e, Urgent: e.Stall.Urgent,
		What: fmt.Sprintf("The %s %s has acknowledged nothing for %s", e.Kind.Title(), e.Kind.Shown(e.Name),
			inMinutes(e.Stall.For))}
	backlog, held := counted(e.Backlog, "message"), counted(e.Stall.InFlight, "message")
	switch {
	case e.Stall.InFlight == 0:
		c.What += fmt.Sprintf(", and its backlog has grown to %s.", backlog)
		c.Next = "That is normal between the runs of a job. See its workers: "
	case c.Urgent:
		c.What += fmt.Sprintf(". Its workers last held %s. Its backlog is %s, and more keep arriving.", held, backlog)
		c.Next = "Unless a job takes that long, read the workers' logs and restart them: "
	default:
		c.What += fmt.Sprintf(". Its workers hold %s, and its backlog is %s.", held, backlog)
		c.Next = "That is normal for long or scheduled jobs. See its workers: "
	}
	c.Next += commandOn(topicname.Shown(e.Topic), "topic", "readers")
	return c
}

// concernOfDeadLetters takes the history of the queue's topic.
func concernOfDeadLetters(e readers.Entry, series []api.Series) Concern {
	name, backlog := topicname.Shown(e.Topic), counted(e.Backlog, "message")
	c := Concern{Reader: e, Next: "See them: " + commandOn(name, "queue", "peek")}
	switch {
	case !e.Failures:
		c.What = fmt.Sprintf("The queue %s holds %s, and no worker takes any.", name, backlog)
	case keepsGrowing(series):
		c.What, c.Urgent = fmt.Sprintf("Dead-letter queue %s holds %s, and keeps growing.", name, backlog), true
		c.Next = "Fix the cause, and redrive them: " + commandOn(name, "queue", "redrive")
	default:
		c.What = fmt.Sprintf("Dead-letter queue %s holds %s.", name, backlog)
	}
	return c
}

// keepsGrowing goes by bytes, because a rate of less than one record per second can be rounded to 0.
func keepsGrowing(series []api.Series) bool {
	bytes := Sum(series, api.ProducedBytes, nil)
	if len(bytes) < growthPoints {
		return false
	}
	for minute := range slices.Chunk(bytes[len(bytes)-growthPoints:], minutePoints) {
		if slices.Max(minute) <= 0 {
			return false
		}
	}
	return true
}
