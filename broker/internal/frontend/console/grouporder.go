package console

import "strings"

var groupColumns = []listColumn{
	{Key: "name", Title: "Group"},
	{Key: "time", Title: "Time lag", Number: true},
	{Key: "lag", Title: "Record lag", Number: true, Wide: true},
	{Key: "trend", Title: "Trend"},
	{Key: "peak", Title: "History", Wide: true},
	{Key: "state", Title: "State", Wide: true},
	{Key: "members", Title: "Members", Number: true, Wide: true},
}

// furthestBehind is the usual order of groups.
const furthestBehind = "-time"

var groupFigures = map[string]func(groupRow) int64{
	"time":    func(r groupRow) int64 { return int64(r.Time) },
	"lag":     func(r groupRow) int64 { return r.Lag },
	"trend":   func(r groupRow) int64 { return r.Trend.rank() },
	"peak":    func(r groupRow) int64 { return r.peak },
	"members": func(r groupRow) int64 { return int64(r.Members) },
}

func sortGroups(o listOrder, rows []groupRow) []groupRow {
	name := func(r groupRow) string { return r.Group }
	switch o.Key {
	case "name":
		sortByText(o, rows, name)
	case "state":
		sortByText(o, rows, func(r groupRow) string { return r.State })
	default:
		rows = sortedByFigures(o, rows, figuresOf(rows, groupFigures[o.Key]))
	}
	return rows
}

// rank is higher for a worse trend.
func (t trend) rank() int64 {
	switch {
	case t.Grows:
		return 4 + t.perMinute
	case t.Text == "stays":
		return 3
	case strings.HasPrefix(t.Text, "catches up"):
		return 2
	case t.Text != "":
		return 1
	}
	return 0
}
