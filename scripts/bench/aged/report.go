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

// report is a table with a line for each figure and a column for each size.
type report struct {
	sizes    []float64
	figures  []figure
	failures []error
}

type figure struct {
	row, name string
	bySize    map[float64]string
}

// note records a figure of the current row, and shows it as progress.
func (t *trial) note(name string, value float64) {
	r := t.report
	i := slices.IndexFunc(r.figures, func(f figure) bool { return f.row == t.row && f.name == name })
	if i < 0 {
		i = len(r.figures)
		r.figures = append(r.figures, figure{t.row, name, map[float64]string{}})
	}
	text := fmt.Sprintf("%.3g", value)
	if value >= 100 {
		text = humanize.Comma(int64(value + 0.5))
	}
	r.figures[i].bySize[t.size] = text
	fmt.Fprintf(os.Stderr, "%s %s at %g: %s: %s\n", time.Now().Format(time.TimeOnly), t.row, t.size, name, text)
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
	t.report.failures = append(t.report.failures, fmt.Errorf("%s at %g: %w", t.row, t.size, err))
}

func (r *report) print(out io.Writer) {
	fmt.Fprint(out, "| Row | Figure |")
	for _, size := range r.sizes {
		fmt.Fprintf(out, " Size %g |", size)
	}
	fmt.Fprintln(out, "\n|---|---|"+strings.Repeat("---|", len(r.sizes)))
	for _, f := range r.figures {
		fmt.Fprintf(out, "| %s | %s |", f.row, f.name)
		for _, size := range r.sizes {
			fmt.Fprintf(out, " %s |", f.bySize[size])
		}
		fmt.Fprintln(out)
	}
}
