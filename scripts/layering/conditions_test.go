package layering

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// conditionsFile has, for each package, how many of its if and switch headers may begin with an effect.
const conditionsFile = "testdata/conditions.txt"

const conditionsPreface = `# The if and switch headers that begin with an effect, by package. The counts may only fall.
# After you remove some or move code to another package, run: go test ./scripts/layering -run Conditions -update
`

var updateConditions = flag.Bool("update", false, "rewrite "+conditionsFile+", unless its total would grow")

// A header such as `if r.restart(); failed {` reads as if its first part were conditional, but that part always runs.
// Older code has such headers. New code puts the effect on a line of its own.
func TestConditionsHaveNoNewEffects(t *testing.T) {
	found, allowed := findEffectsInConditions(t), readAllowedEffects(t)
	if *updateConditions && totalOf(countsOf(found)) <= totalOf(allowed) {
		allowed = countsOf(found)
		writeAllowedEffects(t, allowed)
	}
	for _, pkg := range slices.Sorted(maps.Keys(found)) {
		if places := found[pkg]; len(places) > allowed[pkg] {
			t.Errorf("%s has %d if or switch headers that begin with an effect, and %s allows %d. Put the new one's "+
				"effect on a line of its own, or run the test with -update if the code has only moved:\n%s",
				pkg, len(places), conditionsFile, allowed[pkg], strings.Join(places, "\n"))
		}
	}
}

func TestEffectsInConditionsAreRecognised(t *testing.T) {
	for statement, want := range map[string]int{
		"if f(); x {}":                        1,
		"if n++; x {}":                        1,
		"if n += 2; x {}":                     1,
		"if a, b = f(); x {}":                 1,
		"if r.err = f(); x {}":                1,
		"if c <- 1; x {}":                     1,
		"if x {} else if f(); y {}":           1,
		"switch n = f(); n {}":                1,
		"switch f(); v.(type) {}":             1,
		"if f(); x { go func() { n++ }() }":   1,
		"go func() { if f(); x {} }()":        1,
		"if f() {}":                           0,
		"if n := f(); x {}":                   0,
		"if err = f(); x {}":                  0,
		"if n, ok = m[k]; ok {}":              0,
		"switch v := v.(type) {}":             0,
		"for i = 0; i < n; i++ { sum += i; }": 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() {"+statement+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(effectsInConditions(file)); got != want {
			t.Errorf("%s: found %d effects, want %d", statement, got, want)
		}
	}
}

// isEffect reports whether the first statement of a header, which may be nil, is neither a declaration nor an
// assignment that includes err or ok.
func isEffect(first ast.Stmt) bool {
	assignment, ok := first.(*ast.AssignStmt)
	if !ok {
		return first != nil
	}
	isResult := func(e ast.Expr) bool {
		name, ok := e.(*ast.Ident)
		return ok && (name.Name == "err" || name.Name == "ok")
	}
	return assignment.Tok != token.DEFINE && !slices.ContainsFunc(assignment.Lhs, isResult)
}

func effectsInConditions(file *ast.File) (places []token.Pos) {
	for node := range ast.Preorder(file) {
		var first ast.Stmt
		switch node := node.(type) {
		case *ast.IfStmt:
			first = node.Init
		case *ast.SwitchStmt:
			first = node.Init
		case *ast.TypeSwitchStmt:
			first = node.Init
		}
		if isEffect(first) {
			places = append(places, first.Pos())
		}
	}
	return places
}

// findEffectsInConditions returns the places by package. It reads all Go files, whatever their module or build tags,
// except tests and generated code.
func findEffectsInConditions(t *testing.T) map[string][]string {
	repository, positions, found := os.DirFS("../.."), token.NewFileSet(), map[string][]string{}
	err := fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && isIgnoredFolder(entry.Name()):
			return fs.SkipDir
		case entry.IsDir(), !strings.HasSuffix(name, ".go"), strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(repository, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(positions, name, source, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil || ast.IsGenerated(file) {
			return err
		}
		for _, place := range effectsInConditions(file) {
			found[path.Dir(name)] = append(found[path.Dir(name)], positions.Position(place).String())
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func isIgnoredFolder(name string) bool {
	ignored := []string{"testdata", "vendor", "node_modules", "flotilla-dev"} // the last changes while 'flotilla dev' runs
	return strings.HasPrefix(name, ".") || slices.Contains(ignored, name)
}

func countsOf(found map[string][]string) map[string]int {
	counts := map[string]int{}
	for pkg, places := range found {
		counts[pkg] = len(places)
	}
	return counts
}

func totalOf(counts map[string]int) (total int) {
	for _, n := range counts {
		total += n
	}
	return total
}

func readAllowedEffects(t *testing.T) map[string]int {
	text, err := os.ReadFile(conditionsFile)
	if err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		var pkg string
		var n int
		if _, err := fmt.Sscan(line, &pkg, &n); err != nil {
			t.Fatalf("%s: %q: %v", conditionsFile, line, err)
		}
		counts[pkg] = n
	}
	return counts
}

func writeAllowedEffects(t *testing.T, counts map[string]int) {
	text := []byte(conditionsPreface)
	for _, pkg := range slices.Sorted(maps.Keys(counts)) {
		text = fmt.Appendln(text, pkg, counts[pkg])
	}
	if err := os.WriteFile(conditionsFile, text, 0o644); err != nil {
		t.Fatal(err)
	}
}
