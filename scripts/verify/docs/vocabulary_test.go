package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// retired lists paraphrases that user-facing text must not use, each with the standard term.
var retired = []struct {
	pattern *regexp.Regexp
	use     string
}{
	{phrase(`doors?`), "listener"},
	{phrase(`strangers?`), "unauthenticated client"},
	{phrase(`who may do what|what callers may do`), "ACLs"},
	{phrase(`(lock|token|certificate)s? (ends|ha(s|ve) ended)`), "expires"},
	{phrase(`newer (group |consumer )?protocol`), "the consumer protocol (KIP-848)"},
	{phrase(`(give[sn]?|gave|hand(s|ed)?) out`), "deliver"},
	{phrase(`held back`), "throttled"},
	{phrase(`tried again`), "retried, retriable"},
	{phrase(`can be told`), "configuration"},
	{phrase(`attacks?`), "fault injection, fuzzing"},
	{phrase(`judge[sd]?`), "check, validate"},
	{phrase(`(un)?damaged?`), "corruption, corrupt"},
	{phrase(`pieces`), "chunks"},
	{phrase(`founders?|pledge[sd]?`), "bootstrap broker, bootstrap record"},
	{phrase(`stock`), "prefetched messages"},
	{phrase(`hurry|desk|lookout`), "expedite, dispatcher, watcher"},
	{phrase(`(is|are|was|stays|stayed) away`), "offline"},
	{phrase(`empty (it|a broker|a queue)`), "decommission, purge"},
	{phrase(`send them back`), "redrive"},
	{phrase(`time to store`), "produce latency"},
}

func phrase(pattern string) *regexp.Regexp { return regexp.MustCompile(`\b(` + pattern + `)\b`) }

var (
	// notShipped matches tests, test support, tools and generated code.
	notShipped  = regexp.MustCompile(`(_test|\.pb)\.go$|test/|/(scripts|conformance|kafkafuzz|fakebroker|testdata)/`)
	commentLine = regexp.MustCompile(`^\s*(#|//)`)
)

func retiredTerms(text string) []string {
	var found []string
	text = strings.ToLower(strings.Join(strings.Fields(text), " "))
	for _, r := range retired {
		if term := r.pattern.FindString(text); term != "" {
			found = append(found, term+": write "+r.use)
		}
	}
	return found
}

// constantText returns the value of a string literal, or of literals joined by +.
func constantText(n ast.Node) (string, bool) {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(n.Value)
		return text, err == nil
	case *ast.BinaryExpr:
		left, leftOK := constantText(n.X)
		right, rightOK := constantText(n.Y)
		return left + right, leftOK && rightOK && n.Op == token.ADD
	}
	return "", false
}

// retiredInGo checks the strings of a Go file. It skips single words: those are released names, such as labels and
// JSON fields, which must not change.
func retiredInGo(t *testing.T, path, source string) []string {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	ast.Inspect(file, func(n ast.Node) bool {
		text, ok := constantText(n)
		if ok && strings.Contains(text, " ") {
			for _, term := range retiredTerms(text) {
				found = append(found, files.Position(n.Pos()).String()+": "+term)
			}
		}
		return !ok
	})
	return found
}

func TestVocabulary(t *testing.T) {
	walk(t, ".go", func(path, text string) {
		if notShipped.MatchString(path) {
			return
		}
		for _, finding := range retiredInGo(t, path, text) {
			t.Error(finding)
		}
	})
	for _, suffix := range []string{".html", "console.js", "alerts.yml", "dashboard.json", "Makefile"} {
		walk(t, suffix, func(path, text string) {
			for i, line := range strings.Split(text, "\n") {
				if found := retiredTerms(line); len(found) > 0 && !commentLine.MatchString(line) {
					t.Errorf("%s:%d: %s", path, i+1, strings.Join(found, "; "))
				}
			}
		})
	}
}

func TestRetiredInGo(t *testing.T) {
	got := retiredInGo(t, "a.go", `package a // door
var label, metric = "damaged", "see flotilla_damage_detected_total"
var split = "Given " + "out twice"`)
	if want := []string{"a.go:3:13: given out: write deliver"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
