// Package diff compares the texts of two schemas line by line.
package diff

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

const (
	// contextLines is how many unchanged lines stay before and after a change.
	contextLines = 3
	// cellsMax bounds the table of common subsequences. Beyond it, all lines between the first and the last change
	// count as replaced.
	cellsMax = 1 << 20
	// indentationMax bounds the bytes that indenting adds to a text. Beyond it, the text is compared as it is.
	indentationMax = 4 << 20
	// linesMax bounds the lines of a text, each of which takes memory. The rest of a longer text counts as its last line.
	linesMax = 50_000
)

// Kind says what has become of a line.
type Kind string

// The kinds. A Skipped line stands for unchanged lines that are left out, and has no text.
const (
	Unchanged Kind = "unchanged"
	Removed   Kind = "removed"
	Added     Kind = "added"
	Skipped   Kind = "skipped"
)

var marks = map[Kind]string{Unchanged: "  ", Removed: "- ", Added: "+ ", Skipped: "..."}

// Line is a line of either text.
type Line struct {
	Kind Kind   `json:"kind"`
	Text string `json:"text"`
}

// String returns the line behind its mark.
func (l Line) String() string { return marks[l.Kind] + l.Text }

// Schemas returns the changes with their context, or nothing if the texts are equal. JSON is indented first, so its
// layout makes no difference.
func Schemas(before, after string) []Line {
	return condense(compare(linesOf(before), linesOf(after)))
}

func linesOf(text string) []string {
	var indented bytes.Buffer
	if indentation(text) <= indentationMax && json.Indent(&indented, []byte(text), "", "  ") == nil {
		text = indented.String()
	}
	text = strings.TrimRight(text, " \t\r\n")
	if text == "" {
		return nil
	}
	return strings.SplitN(strings.ReplaceAll(text, "\r\n", "\n"), "\n", linesMax)
}

// indentation returns how many blanks indenting would add to JSON, up to just beyond indentationMax.
func indentation(text string) (blanks int) {
	depth, quoted := 0, false
	for i := 0; i < len(text) && blanks <= indentationMax; i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
			blanks += 2 * depth
		case c == '}' || c == ']':
			depth--
			blanks += 2 * depth
		case c == ',':
			blanks += 2 * depth
		}
	}
	return blanks
}

func marked(kind Kind, texts []string) []Line {
	out := make([]Line, len(texts))
	for i, text := range texts {
		out[i] = Line{kind, text}
	}
	return out
}

// compare returns all lines of both texts.
func compare(a, b []string) []Line {
	head, tail := 0, 0
	for head < min(len(a), len(b)) && a[head] == b[head] {
		head++
	}
	for head+tail < min(len(a), len(b)) && a[len(a)-1-tail] == b[len(b)-1-tail] {
		tail++
	}
	return slices.Concat(marked(Unchanged, a[:head]), align(a[head:len(a)-tail], b[head:len(b)-tail]),
		marked(Unchanged, a[len(a)-tail:]))
}

// align keeps a longest common subsequence unchanged.
func align(a, b []string) (out []Line) {
	width := len(b) + 1
	if len(a)+1 > cellsMax/width {
		return slices.Concat(marked(Removed, a), marked(Added, b))
	}
	common := make([]uint16, (len(a)+1)*width) // the length for a[i:] and b[j:] is at i*width+j
	for i := len(a) - 1; i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			at := i*width + j
			if a[i] == b[j] {
				common[at] = common[at+width+1] + 1
			} else {
				common[at] = max(common[at+width], common[at+1])
			}
		}
	}
	i, j := 0, 0
	for i < len(a) && j < len(b) {
		switch at := i*width + j; {
		case a[i] == b[j]:
			out = append(out, Line{Unchanged, a[i]})
			i++
			j++
		case common[at+width] >= common[at+1]:
			out = append(out, Line{Removed, a[i]})
			i++
		default:
			out = append(out, Line{Added, b[j]})
			j++
		}
	}
	return slices.Concat(out, marked(Removed, a[i:]), marked(Added, b[j:]))
}

// condense leaves out the unchanged lines that are far from a change.
func condense(all []Line) (out []Line) {
	isChange := func(l Line) bool { return l.Kind != Unchanged }
	if !slices.ContainsFunc(all, isChange) {
		return nil
	}
	for i, l := range all {
		switch {
		case slices.ContainsFunc(all[max(0, i-contextLines):min(len(all), i+contextLines+1)], isChange):
			out = append(out, l)
		case len(out) == 0 || out[len(out)-1].Kind != Skipped:
			out = append(out, Line{Kind: Skipped})
		}
	}
	return out
}
