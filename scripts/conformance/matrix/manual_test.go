package matrix

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the manual's pages")

func TestManualIsCurrent(t *testing.T) { checkPage(t, "protocol-matrix.md", manual()) }

// checkPage compares a page of the manual's reference with its generated text.
func checkPage(t *testing.T, name, want string) {
	path := "../../../docs/reference/" + name
	if *update {
		must(t, os.WriteFile(path, []byte(want), 0o644))
	}
	got, err := os.ReadFile(path)
	must(t, err)
	if string(got) != want {
		t.Errorf("%s is stale: run make matrix ARGS='-run Current -update'", name)
	}
}

func TestExceptionsNameWhatExists(t *testing.T) {
	states := allStates()
	for _, e := range exceptions {
		if !slices.ContainsFunc(operations, func(op operation) bool { return op.name == e.operation }) {
			t.Errorf("there is no operation %q", e.operation)
		}
		for id := range strings.FieldsSeq(e.states) {
			if !slices.ContainsFunc(states, func(st *state) bool { return st.id == id }) {
				t.Errorf("%s: there is no state %q", e.operation, id)
			}
		}
		if e.reason == "" || e.refusal == "" && e.loss == "" {
			t.Errorf("%s of %s needs a reason, and a refusal or a loss", e.operation, e.states)
		}
	}
}

func TestStatesShareNoTopics(t *testing.T) {
	states := allStates()
	for _, a := range states {
		for _, b := range states {
			if a != b && a.owns(b.id) {
				t.Errorf("%q would also own the topics of %q", a, b)
			}
		}
	}
}

const manualHead = `# Protocols and operations

<!-- Generated from scripts/conformance/matrix by make matrix ARGS='-run Current -update'. Do not edit. -->

This page shows what becomes of each protocol's durable state under each operation on a cluster. The
[matrix test](../internals/testing.md#matrix) checks every cell with real clients.

"Yes" means that the operation is accepted, and that the state is as its section describes. For a queue, group or
subscription, every stored message is then delivered, and no acknowledged message returns. A link leads to the
exceptions. If they concern only a part of the protocol's state, the cell names that part.
`

// page builds Markdown.
type page struct{ strings.Builder }

func (p *page) row(cells ...string) { fmt.Fprintf(p, "| %s |\n", strings.Join(cells, " | ")) }

func (p *page) table(head ...string) {
	p.WriteString("\n")
	p.row(head...)
	p.WriteString(strings.Repeat("|---", len(head)) + "|\n")
}

// paragraph wraps its text at 120 characters.
func (p *page) paragraph(text string) {
	line := ""
	for word := range strings.FieldsSeq(text) {
		if len(line)+len(word) > 120 {
			p.WriteString("\n" + strings.TrimSpace(line))
			line = ""
		}
		line += word + " "
	}
	p.WriteString("\n" + strings.TrimSpace(line) + "\n")
}

func manual() string {
	var p page
	p.WriteString(manualHead)
	head := []string{"Protocol"}
	for _, op := range operations {
		head = append(head, op.name)
	}
	p.table(head...)
	for _, pr := range probes {
		cells := []string{pr.protocol}
		for _, op := range operations {
			cells = append(cells, cell(op, pr.instantiate()))
		}
		p.row(cells...)
	}

	p.WriteString("\n## The state of each protocol\n")
	p.table("Protocol", "State")
	for _, pr := range probes {
		p.row(pr.protocol, names(pr.instantiate()))
	}
	for _, op := range operations {
		p.WriteString("\n## " + op.name + "\n")
		p.paragraph(op.description)
		p.exceptions(op)
	}
	p.WriteString("\n## The gap after a recovery\n")
	p.paragraph(gapDescription)
	return p.String()
}

// cell combines the outcomes of a protocol's states, and names those with an exception unless all have one.
func cell(op operation, states []*state) string {
	var all exception
	var affected []*state
	for _, st := range states {
		e := exceptionFor(op.name, st)
		all.refusal += e.refusal
		all.loss += e.loss
		if e.refusal != "" || e.loss != "" {
			affected = append(affected, st)
		}
	}
	if all == (exception{}) {
		return "Yes"
	}
	link := fmt.Sprintf("[%s](#%s)", all.outcome(), strings.ReplaceAll(strings.ToLower(op.name), " ", "-"))
	if len(affected) == len(states) {
		return link
	}
	return link + ": " + names(affected)
}

func (e exception) outcome() string {
	switch {
	case strings.Contains(e.refusal, errNoTopic.Error()):
		return "No topic"
	case e.loss == "":
		return "Refused"
	case e.refusal == "":
		return "Not kept"
	}
	return "Refused; not kept if forced"
}

func (p *page) exceptions(op operation) {
	if !slices.ContainsFunc(exceptions, func(e exception) bool { return e.operation == op.name }) {
		return
	}
	p.table("State", "Outcome", "Reason")
	for _, e := range exceptions {
		var covered []string
		for _, pr := range probes {
			states := slices.DeleteFunc(pr.instantiate(), func(st *state) bool { return !e.covers(op.name, st) })
			if len(states) > 0 {
				covered = append(covered, "**"+pr.protocol+"**: "+names(states))
			}
		}
		if len(covered) > 0 {
			p.row(strings.Join(covered, ". "), e.outcome(), e.reason)
		}
	}
}

func names(states []*state) string {
	var all []string
	for _, st := range states {
		all = append(all, st.name)
	}
	return strings.Join(all, "; ")
}
