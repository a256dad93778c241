package main

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const repository = "../../.."

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\((?:\w+ \*testing\.[TF])?\)`)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// findTests returns the tests in each folder of the repository, whatever their module and build constraints are.
func findTests(t *testing.T) map[string][]string {
	files, tests := os.DirFS(repository), map[string][]string{}
	must(t, fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entry.IsDir() && isIgnored(name) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		source, err := fs.ReadFile(files, name)
		for _, match := range testFunction.FindAllSubmatch(source, -1) {
			tests[path.Dir(name)] = append(tests[path.Dir(name)], string(match[1]))
		}
		return err
	}))
	return tests
}

func isIgnored(dir string) bool {
	name := path.Base(dir)
	ignored := []string{"testdata", "vendor", "node_modules", "flotilla-dev"}
	return dir == "bin" || name[0] == '.' || slices.Contains(ignored, name)
}

func TestEveryTestHasATierOrATarget(t *testing.T) {
	root, err := filepath.Abs(repository)
	must(t, err)
	l, err := readList(root)
	must(t, err)
	dirs, err := testedPackages(root, []string{"./..."})
	must(t, err)
	tests, inTiers := findTests(t), slices.Concat(l.packages(quick, dirs), l.packages(long, dirs))

	for dir := range tests {
		if !slices.Contains(inTiers, "./"+dir) && l.targets[dir] == "" {
			t.Errorf("no tier runs the tests of %s: name their make target in %s", dir, listFile)
		}
	}
	for dir := range l.targets {
		if len(tests[dir]) == 0 || slices.Contains(dirs, dir) {
			t.Errorf("%s has a target for %s, which has no tests in a nested module", listFile, dir)
		}
	}
	for _, dir := range slices.AppendSeq(l.first, maps.Keys(l.rules)) {
		if !slices.Contains(dirs, dir) {
			t.Errorf("%s names %s, which has no tests in the main module", listFile, dir)
		}
	}
	for dir, r := range l.rules {
		for _, name := range r.tests {
			if !slices.Contains(tests[dir], name) {
				t.Errorf("%s names %s, which %s does not have", listFile, name, dir)
			}
		}
		if len(r.tests) > 0 && len(r.tests) >= len(tests[dir]) {
			t.Errorf("%s names every test of %s, so one tier links it for nothing", listFile, dir)
		}
	}
}

func TestTargetsTestTheirPackages(t *testing.T) {
	l, err := readList(repository)
	must(t, err)
	_, err = os.Stat(filepath.Join(repository, "Makefile")) // so that Go's test cache notices a change
	must(t, err)
	for dir, target := range l.targets {
		cmd := exec.CommandContext(t.Context(), "make", "-n", "-C", repository, target, "GO=true", "VERSION=", "COMMIT=")
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
		recipe, err := cmd.CombinedOutput()
		if err != nil || !testCommand(dir).Match(recipe) {
			t.Errorf("make %s does not test %s: %v\n%s", target, dir, err, recipe)
		}
	}
}

// testCommand matches a go command that tests dir. It runs in dir, or in a folder above it within the same module.
func testCommand(dir string) *regexp.Regexp {
	commands := []string{regexp.QuoteMeta(dir) + ` (.* )?test `}
	for from, module := dir, moduleOf(dir); from != module; {
		from = path.Dir(from)
		below := regexp.QuoteMeta(strings.TrimPrefix(dir, from))
		commands = append(commands, regexp.QuoteMeta(from)+` (.* )?test (.* )?\.(/\.\.\.|`+below+`)\s`)
	}
	return regexp.MustCompile(strings.Join(commands, "|"))
}

func moduleOf(dir string) string {
	if _, err := os.Stat(filepath.Join(repository, dir, "go.mod")); err == nil || dir == "." {
		return dir
	}
	return moduleOf(path.Dir(dir))
}

func TestMalformedLists(t *testing.T) {
	for _, text := range []string{"long", "slow a", "quick a", "long a\nquick a TestA", "first a b", "first a\nfirst a",
		"target a", "target a b\ntarget a c"} {
		if _, err := parseList(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestPackagesOfATier(t *testing.T) {
	l, err := parseList("# comment\nfirst d\nfirst other\n\nlong b\nlong c TestA\nquick d\n\tTestA\n")
	must(t, err)
	for tier, want := range map[string]string{quick: "./d ./a ./c", long: "./d ./b ./c", all: "./d ./a ./b ./c"} {
		if got := strings.Join(l.packages(tier, []string{"a", "b", "c", "d"}), " "); got != want {
			t.Errorf("%s has %s, want %s", tier, got, want)
		}
	}
}
