// Package docs checks the documentation: names and links must exist, examples must work, and user-facing text must
// use the standard vocabulary.
package docs

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../../.."

var (
	testFunc   = regexp.MustCompile(`(?m)^func (Test\w+|Fuzz\w+|Benchmark\w+)\(`)
	namedTest  = regexp.MustCompile("`((?:Test|Fuzz|Benchmark)[A-Z]\\w*)(\\*?)`")
	namedMake  = regexp.MustCompile("`make ([a-z][a-z-]*)")
	makeTarget = regexp.MustCompile(`(?m)^([a-z][a-z-]*):`)
)

// documents calls f with each Markdown file of the repository.
func documents(t *testing.T, f func(path, text string)) {
	t.Helper()
	walk(t, ".md", f)
}

// walk calls f with each file whose name ends with a suffix.
func walk(t *testing.T, suffix string, f func(path, text string)) {
	t.Helper()
	found := false
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		isOutput := path == filepath.Join(root, "bin") || d.Name() == "flotilla-dev" // these change during the walk
		if d.IsDir() && (isOutput || path != root && strings.HasPrefix(d.Name(), ".")) {
			return fs.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(path, suffix) {
			return nil
		}
		text, err := os.ReadFile(path)
		found = true
		f(path, string(text))
		return err
	})
	if err != nil || !found {
		t.Fatalf("no %s files: %v", suffix, err)
	}
}

func TestNamedTestsExist(t *testing.T) {
	var all []string
	walk(t, "_test.go", func(_, text string) {
		for _, m := range testFunc.FindAllStringSubmatch(text, -1) {
			all = append(all, m[1])
		}
	})
	exists := func(name string, prefix bool) bool {
		for _, have := range all {
			if have == name || prefix && strings.HasPrefix(have, name) {
				return true
			}
		}
		return false
	}
	documents(t, func(path, text string) {
		if strings.Contains(path, "conformance") {
			return // it names tests of other people's suites
		}
		for _, m := range namedTest.FindAllStringSubmatch(text, -1) {
			if !exists(m[1], m[2] != "") {
				t.Errorf("%s names %s, which does not exist", path, m[1])
			}
		}
	})
}

func TestNamedTargetsExist(t *testing.T) {
	makefile, err := os.ReadFile(filepath.Join(root, "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	targets := map[string]bool{}
	for _, m := range makeTarget.FindAllStringSubmatch(string(makefile), -1) {
		targets[m[1]] = true
	}
	documents(t, func(path, text string) {
		for _, m := range namedMake.FindAllStringSubmatch(text, -1) {
			if !targets[m[1]] {
				t.Errorf("%s names make %s, which does not exist", path, m[1])
			}
		}
	})
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// binaries is the folder in which the tests share what they build.
var binaries string

func TestMain(m *testing.M) {
	var err error
	binaries, err = os.MkdirTemp("", "flotilla-docs-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(binaries)
	m.Run()
}

// buildFlotilla returns the path of the binary. The go command links it only for the first caller.
func buildFlotilla(t *testing.T) string {
	t.Helper()
	binary := filepath.Join(binaries, "flotilla")
	goBuild(t, "-o", binary, "./cmd/flotilla")
	return binary
}

// goBuild runs go build at the root of the repository.
func goBuild(t *testing.T, args ...string) {
	t.Helper()
	walk(t, ".go", func(_, _ string) {}) // Go's test cache knows only the files that this process reads
	args = append([]string{"build", "-buildvcs=false", "-ldflags=-s -w"}, args...)
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0") // under the race detector, cgo would compile everything again
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
}
