package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// event is a line of 'go test -json'.
type event struct {
	Action, Package, Test, Output string
}

// report prints a line for each package, and the whole output of what has failed. It counts top-level tests. A package
// that fails outside its tests, as in its build or in TestMain, counts as one failure.
type report struct {
	out             io.Writer
	began           time.Time
	packages, ended int
	running         map[string]*packageRun
	passed, skipped int
	failures        []string
}

type packageRun struct {
	output   []string            // printed outside the tests
	tests    map[string][]string // the output of each test that has not ended, with that of its subtests
	failed   []string            // the tests that have failed in this run of the binary
	reported bool                // a failure of the package is in the report
}

func newReport(out io.Writer, packages int) *report {
	return &report{out: out, began: time.Now(), packages: packages, running: map[string]*packageRun{}}
}

// follow runs 'go test -json' to its end. It returns errReported unless every package has passed.
func (r *report) follow(cmd *exec.Cmd) error {
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "Packages to compile and test: %d\n", r.packages)
	for lines := bufio.NewReader(stdout); err == nil; {
		var line []byte
		line, err = lines.ReadBytes('\n')
		r.add(line)
	}
	return r.finish(cmd.Wait())
}

func (r *report) add(line []byte) {
	var e event
	if err := json.Unmarshal(line, &e); err != nil {
		e = event{Output: string(line)}
	}
	if e.Package == "" { // from the build
		fmt.Fprint(r.out, e.Output)
		return
	}
	if r.running[e.Package] == nil {
		r.running[e.Package] = &packageRun{tests: map[string][]string{}}
	}
	p := r.running[e.Package]
	test, _, isSubtest := strings.Cut(e.Test, "/")
	isResult := e.Action == "pass" || e.Action == "fail" || e.Action == "skip"
	switch {
	case e.Action == "output" && strings.HasPrefix(e.Output, runPassed):
		p.output = nil
	case e.Action == "output" && strings.HasPrefix(e.Output, runFailed):
		r.failRun(e.Package, "\n\t"+strings.TrimSpace(strings.TrimPrefix(e.Output, runFailed)))
	case e.Action == "output" && test == "":
		p.output = append(p.output, e.Output)
	case e.Action == "output":
		p.tests[test] = append(p.tests[test], e.Output)
	case isResult && test == "":
		r.endPackage(e.Package, e.Action)
	case isResult && !isSubtest:
		r.endTest(e.Package, test, e.Action)
	}
}

func (r *report) endTest(pkg, test, result string) {
	p := r.running[pkg]
	switch result {
	case "pass":
		r.passed++
	case "skip":
		r.skipped++
	default:
		fmt.Fprint(r.out, strings.Join(p.tests[test], ""))
		p.failed = append(p.failed, pkg+" "+test)
	}
	delete(p.tests, test)
}

func (r *report) endPackage(pkg, result string) {
	p := r.running[pkg]
	last := max(len(p.output)-1, 0) // the go command's line, such as "ok  raftlog  (cached)"
	summary := strings.TrimSpace(strings.Join(p.output[last:], ""))
	p.output = p.output[:last]
	if result == "fail" && !p.reported {
		r.failRun(pkg, "")
	}
	delete(r.running, pkg)
	r.ended++
	fmt.Fprintf(r.out, "%s\t[%d of %d after %s]\n", summary, r.ended, r.packages, time.Since(r.began).Round(time.Second))
}

// failRun ends a failed run of a package's binary, and lists each of its failures with a suffix.
func (r *report) failRun(pkg, suffix string) {
	p := r.running[pkg]
	for _, test := range slices.Sorted(maps.Keys(p.tests)) { // a panic or a timeout has interrupted these
		fmt.Fprint(r.out, strings.Join(p.tests[test], ""))
	}
	fmt.Fprint(r.out, strings.Join(p.output, ""))
	if len(p.failed) == 0 {
		p.failed = []string{pkg}
	}
	for _, failure := range p.failed {
		r.failures = append(r.failures, failure+suffix)
	}
	*p = packageRun{tests: map[string][]string{}, reported: true}
}

// finish prints the totals, after the go command has ended with the given result.
func (r *report) finish(exit error) error {
	for _, pkg := range slices.Sorted(maps.Keys(r.running)) {
		r.endPackage(pkg, "fail")
	}
	if len(r.failures) == 0 && (exit != nil || r.ended < r.packages) {
		r.failures = append(r.failures, fmt.Sprintf("go test, after %d of %d packages: %v", r.ended, r.packages, exit))
	}
	for _, failure := range r.failures {
		fmt.Fprintln(r.out, "failed:", failure)
	}
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, len(r.failures), r.skipped)
	if len(r.failures) > 0 {
		return errReported
	}
	return nil
}
