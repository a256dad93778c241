package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	barCellsMin, barCellsMax = 8, 30
	// rateAfter is how long a phase has to last before its rate and its time left are shown.
	rateAfter = time.Second
	// timeLeftMax is the longest estimate that is shown.
	timeLeftMax = 1000 * time.Hour
)

// progressLine is a Step with what its rate follows from: gained was done within elapsed.
type progressLine struct {
	Step
	elapsed time.Duration
	gained  int64
}

// figures returns what is known of the percentage, the amount, the time and the rate, the most important first.
func (l progressLine) figures() (parts []string) {
	if l.Total > 0 {
		parts = append(parts, fmt.Sprintf("%d%%", int(100*l.fraction())), l.amountOfTotal())
	} else if l.Done > 0 {
		parts = append(parts, l.amount(l.Done))
	}
	if l.elapsed < rateAfter {
		return parts
	}
	rate := PerSecond(float64(l.gained), l.elapsed)
	when := l.elapsed.Round(time.Second).String() + " elapsed"
	if left := float64(l.Total-l.Done) / rate; rate > 0 && left > 0 && left < timeLeftMax.Seconds() {
		when = (time.Duration(left+1) * time.Second).String() + " left"
	}
	parts = append(parts, when)
	switch {
	case rate <= 0:
		return parts
	case l.Noun == "":
		return append(parts, KnownBytes(int64(rate))+"/s")
	case rate < 1:
		return append(parts, fmt.Sprintf("%.1f/min", 60*rate))
	}
	return append(parts, fmt.Sprintf("%.0f/s", rate))
}

func (l progressLine) fraction() float64 { return min(max(float64(l.Done)/float64(l.Total), 0), 1) }

func (l progressLine) amount(n int64) string {
	if l.Noun == "" {
		return KnownBytes(n)
	}
	return Count64(n, l.Noun)
}

func (l progressLine) amountOfTotal() string {
	done := min(l.Done, l.Total)
	if l.Noun == "" {
		return KnownBytes(done) + " of " + l.amount(l.Total)
	}
	return fmt.Sprintf("%d of %s", done, l.amount(l.Total))
}

// plain is the line for a pipe or a file.
func (l progressLine) plain() string {
	return strings.TrimSuffix(Printable(l.Label)+": "+strings.Join(l.figures(), ", "), ": ")
}

// fit is the line for a terminal. As the width shrinks, the bar goes first, then all figures but one, and then the end
// of the label.
func (l progressLine) fit(width int) string {
	label, parts := Printable(l.Label), l.figures()
	join := func(before ...string) string { return strings.Join(slices.Concat(before, parts), "  ") }
	if cells := min(width-columnsOf(join(label, "[]")), barCellsMax); l.Total > 0 && cells >= barCellsMin {
		full := int(float64(cells) * l.fraction())
		return join(label, "["+strings.Repeat("=", full)+strings.Repeat(" ", cells-full)+"]")
	}
	for len(parts) > 1 && columnsOf(join(label)) > width {
		parts = parts[:len(parts)-1]
	}
	label = cutToColumns(label, width-columnsOf(join("")))
	return cutToColumns(strings.TrimSpace(join(label)), width)
}

// columnsOf errs on the wide side: each character beyond ASCII counts as two columns.
func columnsOf(s string) (n int) {
	for _, r := range s {
		n += min(utf8.RuneLen(r), 2)
	}
	return n
}

func cutToColumns(s string, width int) string {
	for i, r := range s {
		width -= min(utf8.RuneLen(r), 2)
		if width < 0 {
			return s[:i]
		}
	}
	return s
}
