package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// report is a table with a line for each figure, and a column for each size and binary.
type report struct {
	figures  []figure
	failures []error
}

type figure struct {
	row, name string
	byColumn  map[string][]float64 // a value for each round
}

// note records a figure of the current row, and shows it as progress. Of a figure that is recorded several times, the
// report has the median and the range.
func (t *trial) note(name string, value float64) {
	r := t.report
	i := slices.IndexFunc(r.figures, func(f figure) bool { return f.row == t.row && f.name == name })
	if i < 0 {
		i = len(r.figures)
		r.figures = append(r.figures, figure{t.row, name, map[string][]float64{}})
	}
	r.figures[i].byColumn[t.column] = append(r.figures[i].byColumn[t.column], value)
	fmt.Fprintf(os.Stderr, "%s %s at %s: %s: %s\n", time.Now().Format(time.TimeOnly), t.row, t.column, name,
		rounded(value))
}

func rounded(value float64) string {
	if value >= 100 {
		return humanize.Comma(int64(value + 0.5))
	}
	return fmt.Sprintf("%.3g", value)
}

// noteTimes sorts times, of which there must be at least one, and records their percentiles. It returns the p99 in ms.
func (t *trial) noteTimes(name string, times []time.Duration) float64 {
	slices.Sort(times)
	ms := func(percentile int) float64 { return times[(len(times)-1)*percentile/100].Seconds() * 1000 }
	t.note(name+": p50, ms", ms(50))
	t.note(name+": p99, ms", ms(99))
	t.note(name+": longest, ms", ms(100))
	return ms(99)
}

// noteAim records a figure beside its aim. Missing the aim is no error.
func (t *trial) noteAim(name string, value, aim float64) {
	t.note(fmt.Sprintf("%s (aim: at most %g)", name, aim), value)
}

// noteAtMost records a figure that must not exceed a limit.
func (t *trial) noteAtMost(name string, value, limit float64) {
	t.note(fmt.Sprintf("%s (limit: %g)", name, limit), value)
	if value > limit {
		t.fail(fmt.Errorf("%s: %.1f is above %g", name, value, limit))
	}
}

// timed records how long a step takes.
func (t *trial) timed(name string, step func() error) error {
	began := time.Now()
	if err := step(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	t.note(name+", s", time.Since(began).Seconds())
	return nil
}

func (t *trial) fail(err error) {
	t.report.failures = append(t.report.failures, fmt.Errorf("%s at %s: %w", t.row, t.column, err))
}

func (r *report) print(out io.Writer, columns []trial) {
	if len(r.figures) == 0 {
		return
	}
	fmt.Fprint(out, "| Row | Figure |")
	for _, t := range columns {
		fmt.Fprintf(out, " Size %s |", t.column)
	}
	fmt.Fprintln(out, "\n|---|---|"+strings.Repeat("---|", len(columns)))
	for _, f := range r.figures {
		fmt.Fprintf(out, "| %s | %s |", f.row, f.name)
		for _, t := range columns {
			fmt.Fprintf(out, " %s |", cell(f.byColumn[t.column]))
		}
		fmt.Fprintln(out)
	}
}

func cell(values []float64) string {
	slices.Sort(values)
	switch n := len(values); n {
	case 0:
		return ""
	case 1:
		return rounded(values[0])
	default:
		return fmt.Sprintf("%s (%s to %s)", rounded(values[n/2]), rounded(values[0]), rounded(values[n-1]))
	}
}
