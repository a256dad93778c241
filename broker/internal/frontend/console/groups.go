package console

import (
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/overview"
)

type groupsView struct {
	Pager
	Order   listOrder
	Rows    []groupRow
	Command string
}

type groupRow struct {
	api.GroupSummary
	Lag   int64
	Time  time.Duration
	Trend trend
	Chart chart
	peak  int64 // of the lag in the chart
}

// trend says whether a group catches up.
type trend struct {
	Text  string
	Grows bool
	// perMinute is the growth in records, if it grows.
	perMinute int64
}

// keepsUp is how far behind a group may be and still keep up: between two commits there is always some lag.
const keepsUp = 10 * time.Second

func trendOf(lag []int64, behind time.Duration) trend {
	if len(lag) < 4 || last(lag) <= 0 {
		return trend{}
	}
	if behind >= 0 && behind < keepsUp {
		return trend{Text: "keeping up"}
	}
	now := last(lag)
	switch perMinute, grows := overview.Growth(lag); {
	case grows:
		return trend{fmt.Sprintf("grows by %s a minute", countOf(int64(perMinute))), true, int64(perMinute)}
	case perMinute < 0 && -perMinute*60*24*7 > float64(now):
		left := (time.Duration(float64(now)/-perMinute*60) * time.Second).Truncate(time.Second) + time.Second
		return trend{Text: "catches up in " + durationOf(left)}
	}
	return trend{Text: "stays"}
}

func groupsPage(q *request) (any, string, error) {
	all, err := q.broker.ListGroups(q.Context())
	if err != nil {
		return nil, "", err
	}
	series, err := q.broker.History(q.Context(), api.HistoryRequest{Type: api.ResourceGroup, Points: 60})
	if err != nil {
		return nil, "", err
	}
	byGroup := historiesByName(series)
	all = matching(q, all, func(g api.GroupSummary) string { return g.Group })
	v := &groupsView{Order: orderOf(q, groupColumns, furthestBehind), Command: command("group", "list")}
	v.Rows, v.Pager = pageOf(q, sortGroups(v.Order, groupRows(all, byGroup)))
	for i := range v.Rows {
		v.Rows[i].Chart = newChart("Lag", byGroup[v.Rows[i].Group].sum(api.Lag, nil), inCount, "")
	}
	return v, "", nil
}

func historiesByName(series []api.Series) map[string]history {
	byGroup := map[string]history{}
	for _, s := range series {
		byGroup[s.Name] = append(byGroup[s.Name], s)
	}
	return byGroup
}

func groupRows(all []api.GroupSummary, byGroup map[string]history) []groupRow {
	rows := make([]groupRow, len(all))
	for i, g := range all {
		h := byGroup[g.Group]
		lag := h.sum(api.Lag, nil)
		rows[i] = groupRow{
			GroupSummary: g, Lag: last(lag), Time: time.Duration(last(h.most(api.LagTime, nil))) * time.Millisecond,
		}
		rows[i].Trend = trendOf(lag, rows[i].Time)
		if len(lag) > 0 {
			rows[i].peak = slices.Max(lag)
		}
		if len(h) == 0 {
			rows[i].Lag, rows[i].Time, rows[i].peak = -1, -1, -1 // it is new, has committed nothing, or is not sampled
		}
	}
	return rows
}

type groupView struct {
	api.GroupDescription
	Lag     int64
	Time    time.Duration
	Trend   trend
	Charts  []chart
	Members []memberRow
	Shown   []api.GroupOffset
	Notes   []trouble
	Command string
	Pager
}

type memberRow struct {
	api.GroupMember
	Lag  int64
	Time time.Duration
}

func groupPage(q *request) (any, string, error) {
	name := q.FormValue("name")
	d, err := q.broker.DescribeGroup(q.Context(), name)
	if err != nil {
		return nil, name, err
	}
	series, err := q.broker.History(q.Context(),
		api.HistoryRequest{Type: api.ResourceGroup, Name: name, Points: api.HistoryPoints})
	if err != nil {
		return nil, name, err
	}
	h := history(series)
	v := &groupView{GroupDescription: d, Command: command("group", "describe", name)}
	byMember := map[string]*memberRow{}
	for _, m := range d.Members {
		v.Members = append(v.Members, memberRow{GroupMember: m})
	}
	for i := range v.Members {
		byMember[v.Members[i].MemberID] = &v.Members[i]
	}
	blocked := blockersOf(q, d.Offsets)
	v.Notes = blocked.troubles(d.Offsets)
	for _, m := range overview.QuietMembers(&d, time.Now()) {
		t := trouble{What: m.What, Next: "That consumer's log may say why."}
		for _, o := range m.Partitions {
			if _, waits := blocked.at(&o); !waits {
				t.Where = append(t.Where, placeOf(o.Topic, o.Partition))
			}
		}
		if len(t.Where) > 0 {
			v.Notes = append(v.Notes, t)
		}
	}
	for _, o := range d.Offsets {
		v.Lag, v.Time = overview.Add(v.Lag, o.Lag), overview.Larger(v.Time, o.LagTime.Truncate(time.Millisecond))
		m := byMember[o.MemberID]
		if m == nil {
			continue
		}
		m.Lag, m.Time = overview.Add(m.Lag, o.Lag), overview.Larger(m.Time, o.LagTime)
	}
	lag := endingAt(h.sum(api.Lag, nil), v.Lag)
	v.Trend = trendOf(lag, v.Time)
	v.Charts = []chart{q.chart("Lag in records", lag, inCount),
		q.chart("Lag in time", endingAt(h.most(api.LagTime, nil), v.Time.Milliseconds()), inMilliseconds)}
	v.Shown, v.Pager = choose(q, d.Offsets,
		func(o api.GroupOffset) string { return placeOf(o.Topic, o.Partition) })
	return v, name, nil
}
