package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/overview"
)

// chart is a line of the last minutes, up to an hour. It is drawn as SVG without styles or scripts of its own.
type chart struct {
	Title     string
	Now, Peak string
	// Span is how much time the line is about, and HalfSpan the label of the middle of that axis.
	Span, HalfSpan string
	// Top and Middle are the labels of the vertical axis. They are empty if the line never leaves 0.
	Top, Middle string
	Line        string // an SVG path within chartWidth and chartHeight
	Area        string // the same, closed at the bottom
	Alarming    bool
	// StepMs is the time from one dot of the line to the next, and SpanMs is Span.
	StepMs, SpanMs int64

	unit chartUnit
	dots []int64 // the newest first
}

const (
	chartWidth  = 240
	chartHeight = 48
	// chartDots is the number of dots from which points are grouped, because more cannot be told apart.
	chartDots = 120
)

// chart is newChart in the range that the request has chosen.
func (q *request) chart(title string, points []int64, unit chartUnit) chart {
	return newChart(title, points, unit, q.FormValue("range"))
}

// newChart draws a line whose last point is now, in the range that rangeFor returns. A negative point is unknown, and
// leaves a gap.
func newChart(title string, points []int64, unit chartUnit, rangeKey string) chart {
	r := rangeFor(rangeKey, len(points))
	points = points[max(len(points)-r.points, 0):]
	group := max(1, r.points/chartDots)
	c := chart{Title: title, Span: r.text, HalfSpan: r.half, Now: unit.format(0), Peak: unit.format(0), unit: unit,
		StepMs: int64(group) * api.HistoryStep.Milliseconds(), SpanMs: int64(r.points) * api.HistoryStep.Milliseconds()}
	if len(points) == 0 {
		return c
	}
	for end := len(points); end > 0; end -= group { // a dot is the highest of its points, so that no peak is lost
		c.dots = append(c.dots, slices.Max(points[max(end-group, 0):end]))
	}
	peak := slices.Max(points)
	top := unit.top(peak)
	c.Now, c.Peak = c.text(last(points)), c.text(peak)
	if peak > 0 || unit.limit > 0 {
		c.Top, c.Middle = unit.format(top), unit.format(top/2)
	}
	c.draw(top)
	return c
}

func (c chart) text(value int64) string {
	if value < 0 {
		return "–"
	}
	return c.unit.format(value)
}

// Values has the text of each dot for the page's script, the newest first and with bars between them.
func (c chart) Values() string {
	texts := make([]string, len(c.dots))
	for i, dot := range c.dots {
		texts[i] = c.text(dot)
	}
	return strings.Join(texts, "|")
}

// draw sets the paths. The newest dot is at the right end.
func (c *chart) draw(top int64) {
	var run strings.Builder // the dots since the last gap
	var firstX, lastX float64
	endRun := func() {
		if run.Len() > 0 {
			c.Line += run.String()
			c.Area += fmt.Sprintf("%sL%.1f %dL%.1f %dZ", run.String(), lastX, chartHeight, firstX, chartHeight)
			run.Reset()
		}
	}
	for i, dot := range c.dots {
		if dot < 0 {
			endRun()
			continue
		}
		lastX = chartWidth * (1 - float64(int64(i)*c.StepMs)/float64(c.SpanMs))
		verb := "L"
		if run.Len() == 0 {
			verb, firstX = "M", lastX
		}
		fmt.Fprintf(&run, "%s%.1f %.1f", verb, lastX, chartHeight*(1-float64(dot)/float64(top)))
	}
	endRun()
}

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
