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
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

const (
	// examinedAfter is the lag from which a group is examined. It is below readers.NoticeAfter, because samples age.
	examinedAfter = time.Minute
	// behindAfter is the lag from which its growth is reported. A shorter one is usually a burst.
	behindAfter = 5 * time.Minute
)

// groupConcerns finds the groups in which records wait.
func groupConcerns(ctx context.Context, b api.Broker) []Concern {
	series, err := b.History(ctx, api.HistoryRequest{Type: api.ResourceGroup, Points: trendPoints})
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return unchecked("groups", err)
	}
	byGroup, lateMs := map[string][]api.Series{}, map[string]int64{}
	for _, s := range series {
		byGroup[s.Name] = append(byGroup[s.Name], s)
		if s.Measure == api.LagTime && Last(s.Points) >= examinedAfter.Milliseconds() {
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
		wg.Go(func() {
			d, err := b.DescribeGroup(ctx, groups[i].Group)
			errs[i] = err
			if err == nil {
				found[i] = concernOfGroup(&d, byGroup[d.Group], time.Now())
			}
		})
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		found = append(found, unchecked("groups", err)...)
	}
	return slices.DeleteFunc(found, func(c Concern) bool { return c.What == "" })
}

// rankOf is lowest for the groups that are examined first. Idle groups and those that drain a backlog are the furthest
// behind, and must not take the places of those whose members hang.
func rankOf(g api.GroupSummary, series []api.Series) int {
	switch perMinute, _ := Growth(Sum(series, api.Lag, nil)); {
	case perMinute < 0:
		return 2
	case g.Members == 0:
		return 1
	}
	return 0
}

// concernOfGroup returns the zero value if there is nothing to report.
func concernOfGroup(d *api.GroupDescription, series []api.Series, now time.Time) Concern {
	describe := commandOn(d.Group, "group", "describe")
	c := Concern{Next: "See its members and partitions: " + describe,
		Reader: readers.Entry{Kind: readers.ConsumerGroup, Name: d.Group}}
	lag, quiet := Sum(series, api.Lag, nil), QuietMembers(d, now)
	rebalances := strings.HasSuffix(d.State, "Rebalance") // its partitions then have no members
	isBehind := func(o api.GroupOffset) bool { return (rebalances || showsProgress(&o)) && o.LagTime >= behindAfter }
	switch perMinute, grows := Growth(lag); {
	case len(quiet) > 0:
		c.What, c.Urgent = fmt.Sprintf("Group %s: %s", d.Group, quiet[0].What), quiet[0].Urgent
		if len(quiet) > 1 {
			c.What += fmt.Sprintf(" Records also wait for %s.", counted(int64(len(quiet)-1), "other member"))
		}
		if c.Urgent {
			c.Next = "Read that consumer's log, and restart it if it hangs: " + describe
		}
	case !grows:
		return Concern{}
	case len(d.Members) == 0 && Last(Most(series, api.LagTime, nil)) >= readers.NoticeAfter.Milliseconds():
		c.What = fmt.Sprintf("Group %s has no members: its lag is %s.", d.Group, counted(Last(lag), "record"))
		c.Next = "That is normal between the runs of a job. Otherwise, start its consumers."
	case slices.ContainsFunc(d.Offsets, isBehind):
		c.What = fmt.Sprintf("Group %s falls behind: its lag grows by %s a minute.", d.Group,
			humanize.Comma(int64(perMinute)))
	default:
		return Concern{}
	}
	return c
}
