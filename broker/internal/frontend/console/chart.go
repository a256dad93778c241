package console

import (
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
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

// newChart draws a line whose last point is now. format writes its values.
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
	peak := int64(0)
	for _, p := range points {
		peak = max(peak, p)
	}
	c.Now, c.Peak = format(points[len(points)-1]), format(peak)
	const dots = 120 // more cannot be told apart
	group := max(1, span.points/dots)
	step := float64(chartWidth) / float64(span.points-1)
	var line strings.Builder
	first := 0.0
	for i := 0; i < len(points); i += group {
		high := int64(0)
		end := min(i+group, len(points))
		for _, p := range points[i:end] {
			high = max(high, p)
		}
		x := chartWidth - float64(len(points)-end)*step
		y := chartHeight - 1 - float64(high)/float64(max(peak, 1))*(chartHeight-4)
		verb := "L"
		if i == 0 {
			verb, first = "M", x
		}
		fmt.Fprintf(&line, "%s%.1f %.1f", verb, x, y)
	}
	c.Line = line.String()
	c.Area = fmt.Sprintf("%sL%d %dL%.1f %dZ", c.Line, chartWidth, chartHeight, first, chartHeight)
	return c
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
	return h.fold(m, which, func(a, b int64) int64 { return a + b })
}

// most is the largest of the series at each point.
func (h history) most(m api.Measure, which func(*api.Series) bool) []int64 {
	return h.fold(m, which, func(a, b int64) int64 { return max(a, b) })
}

func (h history) fold(m api.Measure, which func(*api.Series) bool, f func(a, b int64) int64) []int64 {
	var out []int64
	for i := range h {
		s := &h[i]
		if s.Measure != m || which != nil && !which(s) {
			continue
		}
		if more := len(s.Points) - len(out); more > 0 {
			out = append(make([]int64, more), out...)
		}
		for j, v := range s.Points {
			at := len(out) - len(s.Points) + j
			out[at] = f(out[at], v)
		}
	}
	return out
}

// last is the newest point; 0 if there is none.
func last(points []int64) int64 {
	if len(points) == 0 {
		return 0
	}
	return points[len(points)-1]
}
