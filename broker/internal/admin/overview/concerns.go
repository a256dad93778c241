// Package overview finds the readers and disks that an operator should know about. The console's first page and
// 'flotilla cluster status' both show its result, so that they agree.
package overview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/shell"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

const (
	// concernsWait bounds the look at readers, because the overview must also appear while brokers are down.
	concernsWait = 1500 * time.Millisecond
	// concernsMax bounds the groups, the paused readers and the dead-letter queues that the overview examines.
	concernsMax = 10
	// recentLetters is how long a new dead letter is urgent.
	recentLetters = 15 * time.Minute
	// StuckAfter is how long a member may commit nothing while records wait for it.
	StuckAfter = time.Minute
)

// Concern is a finding, and what to do about it.
type Concern struct {
	What, Next string
	// Urgent is set if the finding needs action now.
	Urgent bool
	// Reader has no kind if the finding is not about one reader. That of a group has no topic.
	Reader readers.Entry
}

// Concerns returns what b's caller may see, beginning with the urgent findings.
func Concerns(ctx context.Context, b api.Broker) []Concern {
	var disks, groups, queues []Concern
	bounded, cancel := context.WithTimeout(ctx, concernsWait)
	defer cancel()
	var wg panics.WaitGroup
	wg.Go(func() {
		series, _ := b.History(ctx, api.HistoryRequest{Type: api.ResourceCluster, Points: 1})
		disks = fullDisks(series)
	})
	wg.Go(func() { groups = groupConcerns(bounded, b) })
	wg.Go(func() { queues = queueConcerns(bounded, b) })
	wg.Wait()
	var urgent, others []Concern
	for _, c := range slices.Concat(disks, groups, queues) {
		if c.Urgent {
			urgent = append(urgent, c)
		} else {
			others = append(others, c)
		}
	}
	return append(urgent, others...)
}

// fullDisks warns before producers are refused.
func fullDisks(series []api.Series) (out []Concern) {
	slices.SortStableFunc(series, func(x, y api.Series) int { return cmp.Compare(x.Broker, y.Broker) })
	for _, total := range series {
		if total.Measure != api.DiskTotal {
			continue
		}
		free := Last(Sum(series, api.DiskFree, func(s *api.Series) bool { return s.Broker == total.Broker }))
		if free < Last(total.Points)/20 {
			out = append(out, Concern{Urgent: true,
				What: fmt.Sprintf("The disk of broker %d is almost full: only %s is free.", total.Broker,
					humanize.IBytes(uint64(free))),
				Next: "Shorten the retention of large topics (retention.ms, retention.bytes), delete what is not needed, " +
					"or add a broker and rebalance. Producers are refused before the disk is full, and reads continue.",
			})
		}
	}
	return out
}

// groupConcerns finds the stuck groups and those that fall behind.
func groupConcerns(ctx context.Context, b api.Broker) []Concern {
	series, err := b.History(ctx, api.HistoryRequest{Type: api.ResourceGroup, Points: trendPoints})
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return unchecked("groups", err)
	}
	byGroup, lateMs := map[string][]api.Series{}, map[string]int64{}
	for _, s := range series {
		byGroup[s.Name] = append(byGroup[s.Name], s)
		if s.Measure == api.LagTime && Last(s.Points) >= StuckAfter.Milliseconds() {
			lateMs[s.Name] = max(lateMs[s.Name], Last(s.Points))
		}
	}
	if len(lateMs) == 0 {
		return nil
	}
	groups, err := b.ListGroups(ctx)
	if err != nil {
		return unchecked("groups", err)
	}
	// A group without members whose lag stays the same is no longer in use.
	groups = slices.DeleteFunc(groups, func(g api.GroupSummary) bool {
		_, grows := Growth(Sum(byGroup[g.Group], api.Lag, nil))
		return lateMs[g.Group] == 0 || g.Members == 0 && !grows
	})
	// Idle groups are the furthest behind, and must not take the places of running ones.
	slices.SortStableFunc(groups, func(x, y api.GroupSummary) int {
		return cmp.Or(cmp.Compare(min(y.Members, 1), min(x.Members, 1)), cmp.Compare(lateMs[y.Group], lateMs[x.Group]))
	})
	found := make([]Concern, min(len(groups), concernsMax))
	errs := make([]error, len(found))
	var wg panics.WaitGroup
	for i := range found {
		wg.Go(func() {
			name := groups[i].Group
			d, err := b.DescribeGroup(ctx, name)
			errs[i] = err
			if err == nil {
				found[i] = concernOfGroup(&d, Sum(byGroup[name], api.Lag, nil), time.Now())
			}
		})
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		found = append(found, unchecked("groups", err)...)
	}
	return slices.DeleteFunc(found, func(c Concern) bool { return c.What == "" })
}

// QuietFor is how long records of a partition have waited for a member that committed nothing. The time before the
// member had the partition does not count.
func QuietFor(m *api.GroupMember, o *api.GroupOffset, now time.Time) time.Duration {
	return min(o.LagTime, now.Sub(time.UnixMilli(o.CommitTime)), now.Sub(m.Since))
}

// concernOfGroup returns the zero value for a group that makes enough progress.
func concernOfGroup(d *api.GroupDescription, lag []int64, now time.Time) Concern {
	members := map[string]*api.GroupMember{}
	for i := range d.Members {
		members[d.Members[i].MemberID] = &d.Members[i]
	}
	stuck := slices.ContainsFunc(d.Offsets, func(o api.GroupOffset) bool {
		return members[o.MemberID] != nil && QuietFor(members[o.MemberID], &o, now) >= StuckAfter
	})
	c := Concern{Next: "See its members and partitions: " + commandOn(d.Group, "group", "describe"),
		Urgent: len(members) > 0, Reader: readers.Entry{Kind: readers.ConsumerGroup, Name: d.Group}}
	switch perMinute, grows := Growth(lag); {
	case stuck:
		c.What = fmt.Sprintf("Group %s is stuck: a member commits nothing despite lag.", d.Group)
	case !grows:
		return Concern{}
	case len(members) == 0:
		c.What = fmt.Sprintf("Group %s has no members: its lag is %s.", d.Group, counted(Last(lag), "record"))
		c.Next = "That is normal between the runs of a job. Otherwise, start its consumers."
	default:
		c.What = fmt.Sprintf("Group %s falls behind: its lag grows by %s a minute.", d.Group,
			humanize.Comma(int64(perMinute)))
	}
	return c
}

// queueConcerns finds the paused readers and the dead letters. A pause is not urgent, because somebody has chosen it.
func queueConcerns(ctx context.Context, b api.Broker) (out []Concern) {
	found, err := readers.ConcernsOf(ctx, b)
	if err != nil {
		return unchecked("queues", err)
	}
	paused, letters := found.Paused.Entries, found.DeadLetters.Entries
	for _, e := range paused[:min(len(paused), concernsMax)] {
		what := fmt.Sprintf("The %s %s gets no messages.", e.Kind.Title(), e.Kind.Shown(e.Name))
		out = append(out, Concern{What: what, Next: e.AdviceText(" "), Reader: e})
	}
	for _, e := range letters[:min(len(letters), concernsMax)] {
		name := topicname.Shown(e.Topic)
		c := Concern{What: fmt.Sprintf("Dead-letter queue %s holds %s", name, counted(e.Backlog, "message")),
			Next:   "Fix the cause, and redrive them: " + commandOn(name, "queue", "redrive"),
			Urgent: gotRecentLetters(ctx, b, e.Topic), Reader: e}
		if c.Urgent {
			c.What += ", and has grown recently"
		}
		c.What += "."
		out = append(out, c)
	}
	if max(len(paused), len(letters)) > concernsMax {
		out = append(out, Concern{What: "More readers are paused or hold dead letters.",
			Next: "List them: " + shell.Command("topic", "find-readers")})
	}
	return out
}

// gotRecentLetters goes by bytes, because a rate of less than one record per second can be rounded to 0.
func gotRecentLetters(ctx context.Context, b api.Broker, topic string) bool {
	series, err := b.History(ctx,
		api.HistoryRequest{Type: api.ResourceTopic, Name: topic, Points: int(recentLetters / api.HistoryStep)})
	return err == nil && slices.ContainsFunc(Sum(series, api.ProducedBytes, nil), func(n int64) bool { return n > 0 })
}

func unchecked(what string, err error) []Concern {
	return []Concern{{What: "The " + what + " could not be checked.", Next: "The cause: " + err.Error()}}
}

func commandOn(name string, words ...string) string {
	if strings.HasPrefix(name, "-") { // or the name would be read as a flag
		words = append(words, "--")
	}
	return shell.Command(append(words, name)...)
}

func counted(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return humanize.Comma(n) + " " + noun
}
