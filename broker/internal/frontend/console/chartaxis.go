package console

import (
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// chartUnit says how the values of a chart are written, and where its vertical axis ends.
type chartUnit struct {
	format func(int64) string
	// scales are the values from which format uses a larger unit, in ascending order.
	scales []int64
	// limit, unless it is 0, is the lowest end of the axis.
	limit int64
}

var (
	byteScales = []int64{1 << 10, 1 << 20, 1 << 30, 1 << 40}

	inBytes          = chartUnit{format: bytesOf, scales: byteScales}
	inBytesPerSecond = chartUnit{format: perSecond(bytesOf), scales: byteScales}
	inCount          = chartUnit{format: countOf[int64]}
	inCountPerSecond = chartUnit{format: perSecond(countOf[int64])}
	inMicroseconds   = chartUnit{format: microseconds, scales: []int64{1e3, 1e6, 60e6}}
	inMilliseconds   = chartUnit{format: milliseconds, scales: []int64{1e3, 60e3, 3600e3, 24 * 3600e3}}
	inCores          = chartUnit{format: cores}
)

// upTo returns the unit for a chart whose axis ends at a limit.
func (u chartUnit) upTo(limit int64) chartUnit {
	u.limit = limit
	return u
}

// top returns the end of the axis for a peak. Without a limit, both it and its half are round numbers.
func (u chartUnit) top(peak int64) int64 {
	if u.limit > 0 && u.limit >= peak {
		return u.limit
	}
	step := int64(1)
	for _, scale := range u.scales {
		if peak > scale {
			step = scale
		}
	}
	for (peak-1)/10 >= step {
		step *= 10
	}
	halves := (max(peak, 1)-1)/(2*step) + 1
	return max(2*step*halves, peak) // the product overflows near the end of the type
}

func perSecond(format func(int64) string) func(int64) string {
	return func(n int64) string { return format(n) + "/s" }
}

func microseconds(n int64) string {
	if n == 0 {
		return "–"
	}
	return durationOf(time.Duration(n) * time.Microsecond)
}

func milliseconds(n int64) string { return durationOf(time.Duration(n) * time.Millisecond) }

// cores writes thousandths of a core.
func cores(n int64) string {
	if n%1000 == 0 {
		return plural(n/1000, "core")
	}
	return fmt.Sprintf("%.2f cores", float64(n)/1000)
}

// chartRange is a length that the horizontal axis can have.
type chartRange struct {
	key, text, half string
	points          int
}

var chartRanges = []chartRange{
	{"5m", "5 min", "2.5 min", 60}, {"15m", "15 min", "7.5 min", 180}, {"30m", "30 min", "15 min", 360},
	{"1h", "1 h", "30 min", api.HistoryPoints},
}

// rangeFor returns the range with a key. For any other key it returns the shortest range with room for some points, so
// a cluster that has just begun is shown close up.
func rangeFor(key string, points int) chartRange {
	for _, r := range chartRanges {
		if r.key == key {
			return r
		}
	}
	for _, r := range chartRanges {
		if points <= r.points {
			return r
		}
	}
	return chartRanges[len(chartRanges)-1]
}

// rangeLinks returns the links that choose the range of a page's charts.
func (q *request) rangeLinks() []menuEntry {
	links := []menuEntry{{Path: q.relink("range", ""), Title: "Auto", Current: true}}
	for _, r := range chartRanges {
		current := r.key == q.FormValue("range")
		links = append(links, menuEntry{Path: q.relink("range", r.key), Title: r.text, Current: current})
		links[0].Current = links[0].Current && !current
	}
	return links
}
