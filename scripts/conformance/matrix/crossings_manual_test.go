package matrix

import (
	"slices"
	"strings"
	"testing"
)

func TestCrossingsPageIsCurrent(t *testing.T) { checkPage(t, "crossings.md", crossingsPage()) }

const crossingsHead = `# Write with any protocol, read with any other

<!-- Generated from scripts/conformance/matrix by make matrix ARGS='-run Current -update'. Do not edit. -->

Every protocol can write to a plain topic with any number of partitions, and every protocol can read all of it. The
[crossing test](../internals/testing.md#matrix) checks each pair on a topic with three partitions. It compares the body,
the key, the application's headers and the [properties](../concepts/messages.md).

## How each protocol reaches the topic ` + "`orders`\n"

func crossingsPage() string {
	var p page
	p.WriteString(crossingsHead)
	p.table("Protocol", "Writes", "Reads", "Command before reading")
	head := []string{"Written with, read with"}
	for _, s := range sides {
		command := "None"
		if s.subscription != "" {
			command = "`flotilla queue subscribe orders billing --as-queue`"
		}
		p.row(s.protocol, s.writes, s.reads, command)
		head = append(head, s.protocol)
	}

	p.WriteString("\n## What arrives\n")
	p.paragraph(`"Yes" means that the reader gets all that the writer can set.`)
	p.table(head...)
	for _, w := range sides {
		if w.writer == nil {
			continue
		}
		cells := []string{w.protocol}
		for _, r := range sides {
			cells = append(cells, crossingCell(w, r))
		}
		p.row(cells...)
	}
	p.table("Protocol", "Its writers cannot set")
	for _, w := range sides {
		if len(w.cannotSet) > 0 {
			p.row(w.protocol, fieldNames(func(f field) bool { return slices.Contains(w.cannotSet, f) }))
		}
	}
	return p.String()
}

func crossingCell(w, r side) string {
	set := func(f field) bool { return !slices.Contains(w.cannotSet, f) }
	lost := fieldNames(func(f field) bool { return set(f) && slices.Contains(r.cannotGet, f) })
	arrived := fieldNames(func(f field) bool { return set(f) && !slices.Contains(r.cannotGet, f) })
	switch {
	case lost == "":
		return "Yes"
	case len(lost) < len(arrived):
		return "No " + lost
	}
	return "Body, " + arrived
}

func fieldNames(selected func(field) bool) string {
	var names []string
	for _, f := range fields {
		if selected(f.field) {
			names = append(names, f.name)
		}
	}
	return strings.Join(names, ", ")
}
