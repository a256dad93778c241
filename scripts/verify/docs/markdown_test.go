package docs

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

var (
	fenceLine   = regexp.MustCompile("^( *)(```+|~~~+) *([^`\\s]*)[^`]*$")
	notRun      = regexp.MustCompile(`^<!-- not run: \S.* -->$`)
	saveAs      = regexp.MustCompile(`^<!-- save as (\w[\w.]*) -->$`)
	heading     = regexp.MustCompile(`(?m)^#{1,6} +(.*?) *$`)
	codeSpan    = regexp.MustCompile("`[^`\n]*`")
	inlineLink  = regexp.MustCompile(`\]\(([^)\s]+)(?: "[^"]*")?\)`)
	linkDef     = regexp.MustCompile(`(?m)^\[[^^\]]+\]: +(\S+)`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
)

// page is a Markdown file, split into fenced code blocks and the text around them.
type page struct {
	prose  string
	blocks []block
}

type block struct {
	language string
	line     int // of the first line of code, from 1
	code     string
	skipped  bool // preceded by <!-- not run: reason -->

	needsClients bool   // preceded by <!-- run with clients --> or <!-- install and run -->
	installs     bool   // preceded by <!-- install and run -->: all lines but the last install a client
	exact        bool   // preceded by <!-- exact output -->
	file         string // the NAME of a preceding <!-- save as NAME -->
}

// newBlock returns an empty block with the marks of the line that precedes it.
func newBlock(language string, line int, previous string) block {
	b := block{language: language, line: line}
	b.skipped = notRun.MatchString(previous)
	b.installs = previous == "<!-- install and run -->"
	b.needsClients = b.installs || previous == "<!-- run with clients -->"
	b.exact = previous == "<!-- exact output -->"
	if m := saveAs.FindStringSubmatch(previous); m != nil {
		b.file = m[1]
	}
	return b
}

func parsePage(text string) page {
	var p page
	var prose []string
	var fence, indent, previous string
	for i, line := range strings.Split(text, "\n") {
		m := fenceLine.FindStringSubmatch(line)
		switch {
		case fence == "" && m != nil:
			indent, fence = m[1], m[2]
			p.blocks = append(p.blocks, newBlock(m[3], i+2, previous))
		case fence == "":
			prose = append(prose, line)
		case m != nil && m[3] == "" && strings.HasPrefix(m[2], fence):
			fence = ""
		default:
			p.blocks[len(p.blocks)-1].code += strings.TrimPrefix(line, indent) + "\n"
		}
		if trimmed := strings.TrimSpace(line); trimmed != "" {
			previous = trimmed
		}
	}
	p.prose = strings.Join(prose, "\n")
	return p
}

// anchors returns the IDs that GitHub gives to the page's headings.
func (p page) anchors() []string {
	var ids []string
	seen := map[string]int{}
	for _, m := range heading.FindAllStringSubmatch(p.prose, -1) {
		title := strings.ToLower(inlineLink.ReplaceAllString(m[1], ""))
		id := strings.ReplaceAll(notInAnchor.ReplaceAllString(title, ""), " ", "-")
		if seen[id]++; seen[id] > 1 {
			id = fmt.Sprintf("%s-%d", id, seen[id]-1)
		}
		ids = append(ids, id)
	}
	return ids
}

// links returns the targets of inline links, then those of link definitions.
func (p page) links() []string {
	var targets []string
	text := codeSpan.ReplaceAllString(p.prose, "code")
	for _, pattern := range []*regexp.Regexp{inlineLink, linkDef} {
		for _, m := range pattern.FindAllStringSubmatch(text, -1) {
			targets = append(targets, m[1])
		}
	}
	return targets
}

func TestParsePage(t *testing.T) {
	p := parsePage(strings.Join([]string{
		"# Pub/Sub and `queue.lock.ms`",
		"<!-- not run: needs root -->",
		"```sh", "# comment [a](b)", "```",
		"<!-- run with clients -->",
		"   ```go", "   package main", "   ```",
		"## Limits", "## [Limits](limits.md#all)",
		"`f[T](x)`", "[ref]: other.md",
		"<!-- exact output -->",
		"```text", "42", "```",
		"<!-- save as a.py -->",
		"```python", "pass", "```",
		"<!-- install and run -->",
		"```sh", "true", "```",
	}, "\n"))
	for _, c := range []struct{ got, want any }{
		{p.blocks, []block{
			{language: "sh", line: 4, code: "# comment [a](b)\n", skipped: true},
			{language: "go", line: 8, code: "package main\n", needsClients: true},
			{language: "text", line: 16, code: "42\n", exact: true},
			{language: "python", line: 20, code: "pass\n", file: "a.py"},
			{language: "sh", line: 24, code: "true\n", needsClients: true, installs: true},
		}},
		{p.anchors(), []string{"pubsub-and-queuelockms", "limits", "limits-1"}},
		{p.links(), []string{"limits.md#all", "other.md"}},
	} {
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("got %+v, want %+v", c.got, c.want)
		}
	}
}
