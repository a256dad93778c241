package console

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/overview"
)

// chart is a line of the last minutes, up to an hour. It is drawn as SVG without styles or scripts of its own.
type chart struct {
	Title     string
	Now, Peak string
	Span      string // how much time the line is about
	Line      string // an SVG path within chartWidth and chartHeight
	Area      string // the same, closed at the bottom
	Alarming  bool
}

const (
	chartWidth  = 240
	chartHeight = 48
)

// spans are the lengths that a chart can have, in points. A cluster that has just begun is shown close up.
var spans = []struct {
	points int
	text   string
}{{60, "5 minutes"}, {180, "15 minutes"}, {360, "30 minutes"}, {api.HistoryPoints, "hour"}}

// newChart draws a line whose last point is now. format writes its values. A negative point is unknown, and
// leaves a gap.
func newChart(title string, points []int64, format func(int64) string) chart {
	span := spans[len(spans)-1]
	for _, s := range spans {
		if len(points) <= s.points {
			span = s
			break
		}
	}
	c := chart{Title: title, Span: "last " + span.text, Now: format(0), Peak: format(0)}
	if len(points) == 0 {
		return c
	}
	known := func(n int64) string {
		if n < 0 {
			return "–"
		}
		return format(n)
	}
	peak := slices.Max(points)
	c.Now, c.Peak = known(last(points)), known(peak)
	c.Line, c.Area = chartPaths(points, span.points, peak)
	return c
}

// chartPaths draws points at the right end of a chart that has room for so many.
func chartPaths(points []int64, room int, peak int64) (line, area string) {
	const dots = 120 // more cannot be told apart
	group, step := max(1, room/dots), float64(chartWidth)/float64(room-1)
	var run strings.Builder // the dots since the last gap
	var firstX, lastX float64
	endRun := func() {
		if run.Len() > 0 {
			line += run.String()
			area += fmt.Sprintf("%sL%.1f %dL%.1f %dZ", run.String(), lastX, chartHeight, firstX, chartHeight)
			run.Reset()
		}
	}
	for i := 0; i < len(points); i += group {
		end := min(i+group, len(points))
		high := slices.Max(points[i:end])
		if high < 0 {
			endRun()
			continue
		}
		lastX = max(0, chartWidth-float64(len(points)-end)*step)
		verb := "L"
		if run.Len() == 0 {
			verb, firstX = "M", lastX
		}
		fmt.Fprintf(&run, "%s%.1f %.1f", verb, lastX, chartHeight-1-float64(high)/float64(max(peak, 1))*(chartHeight-4))
	}
	endRun()
	return line, area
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

// history finds series by what they measure.
type history []api.Series

// sum adds up the series of a measure, aligned at their newest points. which chooses the series; nil: all.
func (h history) sum(m api.Measure, which func(*api.Series) bool) []int64 {
	return overview.Sum(h, m, which)
}

// most is the largest of the series at each point.
func (h history) most(m api.Measure, which func(*api.Series) bool) []int64 {
	return overview.Most(h, m, which)
}

func last(points []int64) int64 { return overview.Last(points) }

// endingAt replaces the newest sample, which is some seconds old, with the figure that the rest of the page shows.
func endingAt(points []int64, now int64) []int64 {
	return append(slices.Clone(points[:max(len(points)-1, 0)]), now)
}
