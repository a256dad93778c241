package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/topicname"
	parseunits "github.com/flotilla-log/flotilla/proto/units"
)

const (
	// deadLettersWait is how long a page waits for the routes and counts of dead letters. It shows the rest without them.
	deadLettersWait = 4 * time.Second
	// redriveTime bounds one redrive. Another one moves the remaining messages.
	redriveTime = 20 * time.Second
)

// brokerReasons explains the reasons that brokers write into dead letters, in Flotilla's and in RabbitMQ's words.
var brokerReasons = map[string]string{
	"deliveries":     "Reached the delivery limit without an acknowledgement",
	"delivery_limit": "Reached the delivery limit without an acknowledgement",
	"expired":        "Expired in the queue",
	"rejected":       "Rejected by a consumer",
	"length":         "The queue was at its length limit",
	"maxlen":         "The queue was at its length limit",
}

// reasonOf returns the reason of a dead letter for people. A consumer's own reason stays as it is.
func reasonOf(stored string) string {
	return cmp.Or(brokerReasons[stored], shortened(stored, shortRunes))
}

// deadLetters is what a page shows about the dead letters of one queue.
type deadLetters struct {
	queueadmin.DeadLetters
	Unavailable bool
}

// Total counts the queue's dead letters in all of its targets.
func (d deadLetters) Total() string {
	var n int64
	exact := !d.Unavailable && !d.Incomplete
	for _, t := range d.Targets {
		n += max(t.Messages, 0)
		exact = exact && t.Messages >= 0 && !t.AtLeast
	}
	switch {
	case exact && len(d.Targets) == 0:
		return "–"
	case exact:
		return countOf(n)
	case n == 0:
		return "unknown"
	}
	return "at least " + countOf(n)
}

// UnlistedSources counts the sources beyond Sources.
func (d deadLetters) UnlistedSources() int { return d.SourceCount - len(d.Sources) }

// deadLettersOf returns an entry for each queue.
func (q *request) deadLettersOf(refs ...api.QueueRef) []deadLetters {
	out := slices.Repeat([]deadLetters{{Unavailable: true}}, len(refs))
	b, ok := q.broker.(api.Broker)
	if !ok || len(refs) == 0 {
		return out
	}
	ctx, cancel := context.WithTimeout(q.Context(), deadLettersWait)
	defer cancel()
	list, _ := queueadmin.DescribeDeadLetters(ctx, b, q.tallies, refs) // after an error the entries stay unavailable
	for i, d := range list {
		out[i] = deadLetters{DeadLetters: d}
	}
	return out
}

// queueCommand returns a queue command for a queue, which may be a subscription.
func queueCommand(verb string, ref api.QueueRef) string {
	if ref.Subscription == "" {
		return command("queue", verb, ref.Queue)
	}
	return command("queue", verb, ref.Queue, "--subscription", ref.Subscription)
}

// redrive returns the request that a form describes, and the words of the command that does the same.
func (f form) redrive() (req queueadmin.RedriveRequest, words []string, _ error) {
	req = queueadmin.RedriveRequest{From: api.QueueRef{Queue: f["queue"]}, To: f["to"]}
	words = []string{"queue", "redrive", f["queue"]}
	if req.To != "" {
		words = append(words, "--to", topicname.Shown(req.To))
	}
	items := func(name string) []string { return strings.Fields(strings.ReplaceAll(f[name], ",", " ")) }
	for _, text := range items("messages") {
		partition, offset, err := parseunits.ParsePosition(text)
		if err != nil {
			return req, nil, api.Errorf(api.CodeInvalidRequest, "%w", err)
		}
		at := queueadmin.Position{Partition: partition, Offset: record.Offset(offset)}
		if len(req.Chosen) <= queueadmin.ChosenMax && !slices.Contains(req.Chosen, at) { // NewRedrive refuses too many
			req.Chosen = append(req.Chosen, at)
			words = append(words, "--message", fmt.Sprintf("%d@%d", partition, offset))
		}
	}
	req.Allowed = items("allow")
	for _, topic := range req.Allowed {
		words = append(words, "--allow", topic)
	}
	return req, words, nil
}

func planRedrive(ctx context.Context, b Broker, f form) (plan, error) {
	req, words, err := f.redrive()
	if err != nil {
		return plan{}, err
	}
	c, err := b.CountMessages(ctx, req.From)
	if err != nil {
		return plan{}, err
	}
	n, to := c.Ready, "the source queues"
	if len(req.Chosen) > 0 {
		if _, err := queueadmin.NewRedrive(ctx, b, req); err != nil { // it checks that the queue has the messages
			return plan{}, err
		}
		n = int64(len(req.Chosen))
	}
	if req.To != "" {
		if _, err := b.DescribeTopic(ctx, req.To); err != nil {
			return plan{}, err
		}
		to = req.To
	}
	return plan{
		Text: fmt.Sprintf("Redrives %s of queue %s to %s. Each is sent as a new message.", plural(n, "message"),
			f["queue"], to),
		Command: command(words...), Nothing: n == 0,
		State: fmt.Sprint(topicIDs(b, req.From.Queue)), // in a recreated queue, the offsets name other messages
	}, nil
}

func runRedrive(ctx context.Context, b Broker, f form) (string, error) {
	req, words, err := f.redrive()
	if err != nil {
		return "", err
	}
	end := time.Now().Add(redriveTime)
	err = queueadmin.RunRedrive(ctx, whole(b), req, nil, func(int) error {
		throttled := max(whole(b).Throttled(api.UsesFetch), whole(b).Throttled(api.UsesProduce))
		server.Pause(ctx, min(throttled, time.Until(end)))
		if time.Now().After(end) {
			return api.Errorf(api.CodeRequestTimedOut, "queue %s: the request timed out, and some messages may remain: "+
				"try again", req.From.Queue)
		}
		return nil
	})
	if source, ok := errors.AsType[*queueadmin.SourceError](err); ok {
		err = fmt.Errorf("%w: %s", err, command(append(words, "--allow", source.Topic)...))
	}
	return link("/queue", "name", req.From.Queue), err
}
