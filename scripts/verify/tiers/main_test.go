package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// asProgram makes the test binary act as the program.
const asProgram = "FLOTILLA_TIERS_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	m.Run()
}

func writeFile(t *testing.T, root, name, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Join(root, filepath.Dir(name)), 0o700))
	must(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o600))
}

// newModule writes a module with a list, and a package p with the given tests.
func newModule(t *testing.T, list, tests string) (root string) {
	root = filepath.Join(t.TempDir(), "with a space")
	writeFile(t, root, "go.mod", "module example\n")
	writeFile(t, root, listFile, list)
	writeFile(t, root, "p/p_test.go", "package p\nimport \"testing\"\n"+tests)
	return root
}

// wantTotals runs the program, checks its last line and its exit status, and returns its output.
func wantTotals(t *testing.T, root, args, totals string) string {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	cmd := exec.CommandContext(t.Context(), self, strings.Fields(args+" -vet=off")...)
	cmd.Dir = root
	cmd.Env = append(cmd.Environ(), asProgram+"=1", "GOWORK=off")
	out, err := cmd.CombinedOutput()
	if !strings.HasSuffix(string(out), "\n"+totals+"\n") || (err == nil) != strings.Contains(totals, " 0 failed") {
		t.Errorf("%s: want %s, got %v:\n%s", args, totals, err, out)
	}
	return string(out)
}

func TestTiersDivideAPackage(t *testing.T) {
	root := newModule(t, "long p TestA FuzzC", `
		func TestA(t *testing.T) { t.Run("sub", func(*testing.T) {}) }
		func TestAB(t *testing.T) { t.Skip() }
		func FuzzC(f *testing.F) { f.Add(1); f.Fuzz(func(*testing.T, int) {}) }`)
	wantTotals(t, root, "quick ./...", "0 passed, 0 failed, 1 skipped")
	wantTotals(t, root, "long ./...", "2 passed, 0 failed, 0 skipped")
	wantTotals(t, root, "all ./p", "2 passed, 0 failed, 1 skipped")

	again := wantTotals(t, root, "long ./...", "2 passed, 0 failed, 0 skipped")
	if !strings.Contains(again, "(cached)") && !strings.Contains(os.Getenv("GOFLAGS"), "-count") {
		t.Errorf("the second run has not used Go's test cache:\n%s", again)
	}

	writeFile(t, root, listFile, "quick p TestA") // the cached result no longer applies
	wantTotals(t, root, "quick ./...", "1 passed, 0 failed, 0 skipped")
}

func TestFailuresAreReported(t *testing.T) {
	for name, c := range map[string]struct{ tests, flags, passed, output string }{
		"subtest": {`func TestA(t *testing.T) { t.Log("evidence"); t.Run("sub", (*testing.T).Fail) }`,
			"", "0", "evidence"},
		"build": {`func TestA(*testing.T) { missing() }`, "", "0", "undefined: missing"},
		"panic": {`func TestA(*testing.T) { go func() { panic("evidence") }(); select {} }`,
			"", "0", "panic: evidence"},
		"timeout": {`func TestA(*testing.T) { select {} }`, "-timeout 50ms", "0", "test timed out"},
		"TestMain": {`import "os"
			func TestA(*testing.T) {}
			func TestMain(m *testing.M) { m.Run(); println("evidence"); os.Exit(1) }`, "", "1", "evidence"},
	} {
		t.Run(name, func(t *testing.T) {
			out := wantTotals(t, newModule(t, "", c.tests), "quick ./... "+c.flags, c.passed+" passed, 1 failed, 0 skipped")
			if !strings.Contains(out, c.output) {
				t.Errorf("the output lacks %q:\n%s", c.output, out)
			}
		})
	}
}

func TestHangingTestFails(t *testing.T) {
	root := newModule(t, "", `import "time"
		func TestA(*testing.T) {}
		func TestB(t *testing.T) { t.Run("sub", func(*testing.T) { waitForever() }) }
		func waitForever() { time.Sleep(time.Hour) }`)
	out := wantTotals(t, root, "-hang 5s quick ./...", "1 passed, 1 failed, 0 skipped")
	for _, want := range []string{"TestB/sub hangs", "example/p.waitForever", "failed: example/p TestB\n"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestRepetitionNamesTheFailedRuns(t *testing.T) {
	root := newModule(t, "long p TestLong", `import ("flag"; "runtime")
		func TestLong(t *testing.T) { t.Fail() }
		func TestA(t *testing.T) {
			if runtime.GOMAXPROCS(0) == 8 { t.Error("order", flag.Lookup("test.shuffle").Value) }
		}
		func TestB(t *testing.T) {
			if runtime.GOMAXPROCS(0) == 3 { go func() { panic("evidence") }(); select {} }
		}`)
	out := wantTotals(t, root, "-rounds 2 -load 1 quick ./...", "10 passed, 2 failed, 0 skipped")
	commands := regexp.MustCompile(`failed: example/p TestA\n\tmake test-flaky PKGS=./p PROCS=8 SEED=(\d+)\n`).
		FindAllStringSubmatch(out, -1)
	if len(commands) != 2 {
		t.Fatalf("want two commands:\n%s", out)
	}
	seed := commands[0][1]
	again := wantTotals(t, root, "-rounds 1 -load 0 -procs 8 -seed "+seed+" quick ./p", "1 passed, 1 failed, 0 skipped")
	if want := "order " + seed + "\n"; !strings.Contains(out, want) || !strings.Contains(again, want) {
		t.Errorf("both runs must have the order %s:\n%s\n%s", seed, out, again)
	}

	out = wantTotals(t, root, "-rounds 1 -load 0 -procs 3,1 quick ./p -run TestB", "1 passed, 1 failed, 0 skipped")
	if !strings.Contains(out, "panic: evidence") || !strings.Contains(out, "PKGS=./p PROCS=3 SEED=") {
		t.Errorf("the output lacks the panic or its command:\n%s", out)
	}
}

func TestIncompleteRunFails(t *testing.T) {
	for _, c := range []struct {
		line string
		exit error
	}{
		{"", nil},
		{`{"Action":"start","Package":"p"}`, nil},
		{`{"Action":"pass","Package":"p"}`, errors.New("killed")},
	} {
		var out strings.Builder
		r := newReport(&out, 1)
		r.add([]byte(c.line))
		if err := r.finish(c.exit); err == nil {
			t.Errorf("%+v has passed:\n%s", c, &out)
		}
	}
}
