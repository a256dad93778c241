package overview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

const (
	// behindAfter is the lag from which its growth is reported. A shorter one is usually a burst.
	behindAfter = 5 * time.Minute
	// patienceMax bounds what a running group's history excuses, because a backlog makes its lag long at every commit.
	patienceMax = 15 * time.Minute
)

// groupConcerns finds the stuck groups and those that fall behind.
func groupConcerns(ctx context.Context, b api.Broker) []Concern {
	series, err := b.History(ctx, api.HistoryRequest{Type: api.ResourceGroup, Points: trendPoints})
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return unchecked("groups", err)
	}
	byGroup, lateMs := map[string][]api.Series{}, map[string]int64{}
	for _, s := range series {
		byGroup[s.Name] = append(byGroup[s.Name], s)
		if s.Measure == api.LagTime && Last(s.Points) >= readers.StuckAfter.Milliseconds() {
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
	ranks := map[string]int{}
	for _, g := range groups {
		ranks[g.Group] = rankOf(g, byGroup[g.Group])
	}
	slices.SortStableFunc(groups, func(x, y api.GroupSummary) int {
		return cmp.Or(cmp.Compare(ranks[x.Group], ranks[y.Group]), cmp.Compare(lateMs[y.Group], lateMs[x.Group]))
	})
	found := make([]Concern, min(len(groups), concernsMax))
	errs := make([]error, len(found))
	var wg panics.WaitGroup
	for i := range found {
		wg.Go(func() { found[i], errs[i] = examineGroup(ctx, b, groups[i].Group) })
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		found = append(found, unchecked("groups", err)...)
	}
	return slices.DeleteFunc(found, func(c Concern) bool { return c.What == "" })
}

// rankOf is lowest for the groups that are examined first. Idle groups and those that drain a backlog are the furthest
// behind, and must not take the places of stuck ones.
func rankOf(g api.GroupSummary, series []api.Series) int {
	switch perMinute, _ := Growth(Sum(series, api.Lag, nil)); {
	case perMinute < 0:
		return 2
	case g.Members == 0:
		return 1
	}
	return 0
}

// GroupHistory returns the series that StuckMembers needs.
func GroupHistory(ctx context.Context, b api.Broker, name string) ([]api.Series, error) {
	return b.History(ctx,
		api.HistoryRequest{Type: api.ResourceGroup, Name: name, Points: api.HistoryPoints, Commits: true})
}

func examineGroup(ctx context.Context, b api.Broker, name string) (Concern, error) {
	d, err := b.DescribeGroup(ctx, name)
	if err != nil {
		return Concern{}, err
	}
	series, err := GroupHistory(ctx, b, name)
	if err != nil {
		return Concern{}, err
	}
	return concernOfGroup(&d, series, time.Now()), nil
}

// QuietFor is how long records of a partition have waited for a member that committed nothing. The time before the
// member had the partition does not count.
func QuietFor(m *api.GroupMember, o *api.GroupOffset, now time.Time) time.Duration {
	return min(o.LagTime, now.Sub(time.UnixMilli(o.CommitTime)), now.Sub(m.Since))
}

// StuckMembers returns, by member ID, how long each stuck member has committed nothing although records wait for it.
// series is the group's history. A commit in any partition is progress, because most clients finish what they have
// fetched from one partition before they turn to the next.
func StuckMembers(d *api.GroupDescription, series []api.Series, now time.Time) map[string]time.Duration {
	members := map[string]*api.GroupMember{}
	for i := range d.Members {
		members[d.Members[i].MemberID] = &d.Members[i]
	}
	quiet, committed := map[string]time.Duration{}, map[string]int64{}
	advanced := now.Add(-unchangedFor(series)).UnixMilli()
	for _, o := range d.Offsets {
		if m := members[o.MemberID]; m != nil && showsProgress(&o) {
			o.CommitTime = min(o.CommitTime, advanced)
			quiet[m.MemberID] = max(quiet[m.MemberID], QuietFor(m, &o, now))
			committed[m.MemberID] = max(committed[m.MemberID], o.CommitTime)
		}
	}
	patience := min(readers.Patience(usualLag(series, 0)), patienceMax)
	stuck := map[string]time.Duration{}
	for id := range quiet {
		waited := min(quiet[id], now.Sub(time.UnixMilli(committed[id])))
		if waited >= patience {
			stuck[id] = waited
		}
	}
	return stuck
}

// showsProgress reports whether the lag of a partition says how a member is doing. The group may have stopped reading
// the topic. Without a committed offset, the member may have begun at the end of the log, or never commit.
func showsProgress(o *api.GroupOffset) bool { return o.MemberID != "" && o.Offset >= 0 }

// unchangedFor returns how long none of a group's offsets has advanced, or 0 if that is unknown. Clients such as
// aiokafka keep committing the same offsets while the application hangs.
func unchangedFor(series []api.Series) time.Duration {
	if !slices.ContainsFunc(series, func(s api.Series) bool { return s.Measure == api.CommittedRecords }) {
		return 0
	}
	rates := Sum(series, api.CommittedRecords, nil)
	for back := range len(rates) {
		if rates[len(rates)-1-back] != 0 {
			return time.Duration(back) * api.HistoryStep
		}
	}
	// A series that has only zeros has no points.
	return time.Duration(max(len(Sum(series, api.Lag, nil))-1, 0)) * api.HistoryStep
}

// hasLateMember reports whether a member is far enough behind for the growth of the lag to be reported.
func hasLateMember(d *api.GroupDescription) bool {
	return slices.ContainsFunc(d.Offsets, func(o api.GroupOffset) bool {
		return showsProgress(&o) && o.LagTime >= behindAfter
	})
}

// usualLag returns the longest lag time after which a group has made progress, without its newest points. A group that
// commits every ten minutes, or runs every hour, reaches that lag again and again.
func usualLag(series []api.Series, newest int) time.Duration {
	lag, ms := Sum(series, api.Lag, nil), Most(series, api.LagTime, nil)
	var usual int64
	for back := newest + 1; back < min(len(lag), len(ms)); back++ {
		if falls(lag, back) || falls(ms, back) {
			usual = max(usual, ms[len(ms)-back-1])
		}
	}
	return time.Duration(usual) * time.Millisecond
}

// falls reports whether a point, counted from the end, is known and lower than the one before it.
func falls(points []int64, back int) bool {
	at := len(points) - back
	return points[at] >= 0 && points[at] < points[at-1]
}

// concernOfGroup returns the zero value for a group that makes its usual progress.
func concernOfGroup(d *api.GroupDescription, series []api.Series, now time.Time) Concern {
	c := Concern{Next: "See its members and partitions: " + commandOn(d.Group, "group", "describe"),
		Reader: readers.Entry{Kind: readers.ConsumerGroup, Name: d.Group}}
	lag := Sum(series, api.Lag, nil)
	late := time.Duration(Last(Most(series, api.LagTime, nil))) * time.Millisecond
	unusuallyLate := late > min(usualLag(series, trendPoints)+2*api.HistoryStep, patienceMax)
	switch perMinute, grows := Growth(lag); {
	case len(StuckMembers(d, series, now)) > 0:
		c.What = fmt.Sprintf("Group %s is stuck: a member commits nothing despite lag.", d.Group)
		c.Urgent = perMinute > 0
	case !grows:
		return Concern{}
	case len(d.Members) == 0 && late >= readers.Patience(usualLag(series, 0)):
		c.What = fmt.Sprintf("Group %s has no members: its lag is %s.", d.Group, counted(Last(lag), "record"))
		c.Next = "That is normal between the runs of a job. Otherwise, start its consumers."
	case hasLateMember(d) && unusuallyLate:
		c.What = fmt.Sprintf("Group %s falls behind: its lag grows by %s a minute.", d.Group,
			humanize.Comma(int64(perMinute)))
		c.Urgent = true
	default:
		return Concern{}
	}
	return c
}
