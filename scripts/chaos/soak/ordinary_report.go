package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// grouped returns the findings with one reason, grouped by event and harm. Unexpected ones are also grouped by text.
func (a assessment) grouped(reason string) (groups [][]finding) {
	index := map[string]int{}
	for _, f := range a.findings {
		if f.reason != reason {
			continue
		}
		key := f.event + string(f.harm)
		if reason == "" {
			key += errorDetails.ReplaceAllString(f.text, "#")
		}
		if _, known := index[key]; !known {
			index[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[key]] = append(groups[index[key]], f)
	}
	return groups
}

// coveredBy returns a line for each application that has incidents under a rule.
func (o outcome) coveredBy(r rule) (lines string) {
	for _, name := range o.names() {
		var counts []string
		for _, same := range o[name].grouped(r.reason) {
			counts = append(counts, fmt.Sprintf("%s in %s: %d", same[0].harm, same[0].event, len(same)))
		}
		if len(counts) > 0 {
			lines += fmt.Sprintf("  %-30s %s\n", name, strings.Join(counts, "; "))
		}
	}
	return lines
}

// printFindings prints what the rules have covered.
func (o outcome) printFindings(out io.Writer) {
	for _, r := range unavoidable {
		if lines := o.coveredBy(r); lines != "" {
			_, _ = fmt.Fprintf(out, "\nUnavoidable: %s\n%s", r.reason, lines)
		}
	}
}

// printTotals prints a table with the figures of the outcomes side by side.
func printTotals(out io.Writer, outcomes ...outcome) error {
	columns := append(slices.Clone(countedHarms), longWait)
	text := "\napplication"
	for _, h := range countedHarms {
		text += "\t" + string(h)
	}
	text += "\tlongest wait\n"
	for _, name := range outcomes[0].names() {
		text += name
		for _, h := range columns {
			var cells []string
			for _, o := range outcomes {
				cells = append(cells, o[name].cell(h))
			}
			text += "\t" + strings.Join(cells, " | ")
		}
		text += "\n"
	}
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	_, _ = fmt.Fprintln(table, text)
	return table.Flush()
}

func (a assessment) cell(h harm) string {
	all, unexpected := a.count(h)
	text := fmt.Sprint(all)
	if h == longWait {
		if a.longestIn == "" {
			return "-"
		}
		text = fmt.Sprintf("%.1f s in %s", a.longestWait.Seconds(), a.longestIn)
	}
	if unexpected > 0 {
		text += fmt.Sprintf(" (%d UNEXPECTED)", unexpected)
	}
	return text
}
