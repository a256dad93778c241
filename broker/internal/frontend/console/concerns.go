package console

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

const (
	// concernsWait bounds the overview's look at readers, because the page must also appear while brokers are down.
	concernsWait = 1500 * time.Millisecond
	// concernsMax bounds the groups, the paused readers and the dead-letter queues that the overview examines.
	concernsMax = 10
	// recentLetters is how long a new dead letter needs attention. Afterwards its queue is only a notice.
	recentLetters = 15 * time.Minute
)

// concern is a trouble of one reader, with the address of its page.
type concern struct{ What, Next, Link string }

// groupConcerns finds the stuck groups and those that fall behind. It returns none if their coordinators are down.
func (q *request) groupConcerns(ctx context.Context) []concern {
	ctx, cancel := context.WithTimeout(ctx, concernsWait)
	defer cancel()
	series, _ := q.broker.History(ctx, api.HistoryRequest{Type: api.ResourceGroup, Points: trendPoints})
	late := func(s api.Series) bool {
		return s.Measure == api.LagTime && last(s.Points) >= stuckAfter.Milliseconds()
	}
	if !slices.ContainsFunc(series, late) {
		return nil
	}
	all, _ := q.broker.ListGroups(ctx)
	// A group without members whose lag stays the same is no longer in use.
	rows := slices.DeleteFunc(groupRows(all, historiesByName(series)), func(r groupRow) bool {
		return r.Time < stuckAfter || r.Members == 0 && !r.Trend.Grows
	})
	found := make([]concern, min(len(rows), concernsMax))
	eachOf(ctx, len(found), func(ctx context.Context, i int) {
		if d, err := q.broker.DescribeGroup(ctx, rows[i].Group); err == nil {
			found[i] = concernOfGroup(&rows[i], &d, time.Now())
		}
	})
	return slices.DeleteFunc(found, func(c concern) bool { return c.What == "" })
}

// concernOfGroup returns the zero value for a group that makes enough progress.
func concernOfGroup(r *groupRow, d *api.GroupDescription, now time.Time) concern {
	members := map[string]*api.GroupMember{}
	for i := range d.Members {
		members[d.Members[i].MemberID] = &d.Members[i]
	}
	stuck := slices.ContainsFunc(d.Offsets, func(o api.GroupOffset) bool {
		return members[o.MemberID] != nil && quietFor(members[o.MemberID], &o, now) >= stuckAfter
	})
	c := concern{Next: "See its members and partitions: " + command("group", "describe", r.Group),
		Link: link("/group", "name", r.Group)}
	switch {
	case stuck:
		c.What = fmt.Sprintf("Group %s is stuck: a member commits nothing despite lag.", r.Group)
	case r.Trend.Grows:
		c.What = fmt.Sprintf("Group %s falls behind: its lag %s.", r.Group, r.Trend.Text)
	default:
		return concern{}
	}
	return c
}

// queueConcerns finds the paused readers and the dead letters.
func (q *request) queueConcerns(ctx context.Context) (concerns []concern, notes []trouble) {
	b, ok := q.broker.(api.Broker)
	if !ok {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, concernsWait)
	defer cancel()
	found, err := readers.ConcernsOf(ctx, b)
	if err != nil {
		return nil, []trouble{{What: "The queues could not be checked.", Next: sentence(err.Error())}}
	}
	paused, letters := found.Paused.Entries, found.DeadLetters.Entries
	for _, e := range paused[:min(len(paused), concernsMax)] {
		what := fmt.Sprintf("The %s %s gets no messages.", e.Kind.Title(), e.Kind.Shown(e.Name))
		concerns = append(concerns, concern{what, e.AdviceText(" "), readerLink(e.Topic, e.Kind, e.Name)})
	}
	for _, e := range letters[:min(len(letters), concernsMax)] {
		name := topicname.Shown(e.Topic)
		what := fmt.Sprintf("Dead-letter queue %s holds %s", name, plural(e.Backlog, "message"))
		next := "Fix the cause that their headers give, and redrive them: " + command("queue", "redrive", name)
		if q.gotRecentLetters(ctx, e.Topic) {
			concerns = append(concerns, concern{what + ", and has grown recently.", next, link("/queue", "name", e.Topic)})
		} else {
			notes = append(notes, trouble{What: what + ".", Next: next})
		}
	}
	if max(len(paused), len(letters)) > concernsMax {
		notes = append(notes, trouble{What: "More readers are paused or hold dead letters.", Next: "See the page Readers."})
	}
	return concerns, notes
}

// gotRecentLetters goes by bytes, because a rate of less than one record per second can be rounded to 0.
func (q *request) gotRecentLetters(ctx context.Context, topic string) bool {
	series, err := q.broker.History(ctx,
		api.HistoryRequest{Type: api.ResourceTopic, Name: topic, Points: int(recentLetters / api.HistoryStep)})
	return err == nil && slices.ContainsFunc(history(series).sum(api.ProducedBytes, nil),
		func(n int64) bool { return n > 0 })
}

// concernsClause continues the summary of a cluster whose brokers are healthy.
func concernsClause(n int) string {
	switch n {
	case 0:
		return ""
	case 1:
		return ", but 1 reader needs attention"
	}
	return fmt.Sprintf(", but %d readers need attention", n)
}
