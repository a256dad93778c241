package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// testsNothing matches the make targets that build, generate or measure, and the two that run the others.
var testsNothing = regexp.MustCompile(`^(help|help-all|install|clean|fmt|docs|proto|release|compat-record|pgo|` +
	`bench(-.*)?|recovery|schedule|scale-calibrate|ci|nightly)$`)

const nightlyScript = "scripts/verify/nightly"

// repositoryFile returns a file without its comment lines.
func repositoryFile(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(repository, name))
	must(t, err)
	return regexp.MustCompile(`(?m)^\s*#.*$`).ReplaceAllString(string(text), "")
}

// wordsAt returns the words in the first group of each match.
func wordsAt(pattern, text string) (words []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		words = append(words, strings.Fields(match[1])...)
	}
	return words
}

func TestEveryTargetRunsInCIOrEveryNight(t *testing.T) {
	makefile := repositoryFile(t, "Makefile")
	run := wordsAt(`\bmake((?: [a-z-]+)+)`, repositoryFile(t, ".ci/run")+repositoryFile(t, nightlyScript))
	for i := 0; i < len(run); i++ {
		rule := `(?m)^` + regexp.QuoteMeta(run[i]) + `:`
		prerequisites := wordsAt(rule+`([^#=\n]*)##`, makefile)
		// A call with variables may run only a part of the target, and does not count.
		calls := wordsAt(rule+`.*\n(?:\t.*\n)*?\t.*\$\(MAKE\) --no-print-directory ([a-z-]+)\)?$`, makefile)
		for _, target := range slices.Concat(prerequisites, calls) {
			if !slices.Contains(run, target) {
				run = append(run, target)
			}
		}
	}
	for _, target := range wordsAt(`(?m)^([a-z-]+):.*## `, makefile) {
		if !slices.Contains(run, target) && !testsNothing.MatchString(target) {
			t.Errorf("neither .ci/run nor %s runs 'make %s'", nightlyScript, target)
		}
	}
}

func TestNightlyPartsAgree(t *testing.T) {
	want := wordsAt(`(?m)^NIGHTLY [:+]= (.*)`, repositoryFile(t, "Makefile"))
	slices.Sort(want)
	for file, pattern := range map[string]string{
		nightlyScript:                   `(?m)^\t([a-z]+)\)`,
		".github/workflows/nightly.yml": `\{ part: ([a-z]+)`,
	} {
		got := wordsAt(pattern, repositoryFile(t, file))
		slices.Sort(got)
		if len(got) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s has the parts %v, but the Makefile has %v", file, got, want)
		}
	}
}

// TestNightlyFailsOnSkippedTests runs a part with a make that only prints a text.
func TestNightlyFailsOnSkippedTests(t *testing.T) {
	root := filepath.Join(t.TempDir(), "with a space")
	writeFile(t, root, nightlyScript, repositoryFile(t, nightlyScript))
	writeFile(t, root, "make", "#!/bin/sh\necho \"$OUTPUT\"\n")
	must(t, os.Chmod(filepath.Join(root, "make"), 0o700))
	for output, want := range map[string]string{
		"--- PASS: TestAlerts (1.00s)":                "ok",
		"--- SKIP: TestLook (0.00s)":                  "ok",
		"--- SKIP: TestLookup (0.00s)":                "INCOMPLETE",
		"--- SKIP: TestAlerts (0.00s)":                "INCOMPLETE",
		"    --- SKIP: TestStores/minio (0.00s)":      "INCOMPLETE",
		"setting up js failed: node is not installed": "INCOMPLETE",
	} {
		cmd := exec.CommandContext(t.Context(), "bash", filepath.Join(root, nightlyScript), "monitoring")
		cmd.Env = []string{"PATH=" + root + string(os.PathListSeparator) + os.Getenv("PATH"), "OUTPUT=" + output}
		out, err := cmd.CombinedOutput()
		if got := wordsAt(`(?m)^monitoring +(\w+)`, string(out)); !slices.Equal(got, []string{want}) ||
			(err == nil) != (want == "ok") {
			t.Errorf("%q: want %s, got %v:\n%s", output, want, err, out)
		}
	}
}
