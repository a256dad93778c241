// Tiers runs one tier of the tests, as tiers.txt defines it, and reports the progress, the failures and the totals.
//
//	tiers [-FLAG...] quick|long|all PACKAGE... [-FLAG of go test...]
//
// One go command builds and runs all packages of the tier. Its flags are the same for every package, so it starts each
// test binary through this program (see execTest), which adds that package's -test.run or -test.skip, ends a quick test
// that hangs, and with -rounds repeats the binary.
package main

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

const (
	listFile = "scripts/verify/tiers/tiers.txt"
	// rootVariable passes the root of the repository to execTest.
	rootVariable = "FLOTILLA_TIERS_ROOT"
)

// errReported means that tests have failed, and that the report says so.
var errReported = errors.New("tests have failed")

func main() {
	err := run(os.Args[1:])
	if err == nil {
		return
	}
	if !errors.Is(err, errReported) {
		fmt.Fprintln(os.Stderr, "tiers:", err)
	}
	os.Exit(1)
}

type options struct {
	args   []string // the flags as they were given
	hang   time.Duration
	repeat repetition
}

// parseOptions also returns the arguments that follow the flags.
func parseOptions(args []string) (o options, rest []string, err error) {
	flags := flag.NewFlagSet("tiers", flag.ContinueOnError)
	flags.DurationVar(&o.hang, "hang", 0, "fail a quick test that makes no progress for this long; 0: never")
	flags.IntVar(&o.repeat.rounds, "rounds", 0, "run the tests this often for each value of -procs, shuffled")
	flags.StringVar(&o.repeat.procs, "procs", "1,2,8", "with -rounds: the values of GOMAXPROCS")
	flags.Int64Var(&o.repeat.seed, "seed", 0, "with -rounds: the order of the tests; 0: a new one for each run")
	flags.IntVar(&o.repeat.load, "load", runtime.GOMAXPROCS(0), "with -rounds: how many processors to keep busy")
	err = flags.Parse(args)
	o.args = args[:len(args)-flags.NArg()]
	return o, flags.Args(), err
}

func run(args []string) error {
	o, args, err := parseOptions(args)
	if err != nil {
		return err
	}
	if len(args) > 3 && args[0] == "exec" {
		return execTest(o, args[1], args[3:])
	}
	if len(args) < 2 || !slices.Contains([]string{quick, long, all}, args[0]) {
		return errors.New("usage: tiers [-FLAG...] quick|long|all PACKAGE... [-FLAG of go test...]")
	}
	firstFlag := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") })
	if firstFlag < 0 {
		firstFlag = len(args)
	}
	return runTier(o, args[0], args[1:firstFlag], args[firstFlag:])
}

func runTier(o options, tier string, patterns, flags []string) error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	l, err := readList(root)
	if err != nil {
		return err
	}
	dirs, err := testedPackages(root, patterns)
	if err != nil {
		return err
	}
	packages := l.packages(tier, dirs)
	if len(packages) == 0 {
		return fmt.Errorf("%s has no tests to run", strings.Join(patterns, " "))
	}

	// The value of -exec is part of the key of Go's test cache. It has the hash of the rules, so that a result is not
	// reused for another selection of tests. It has no path, so that clones share results.
	wrapper := fmt.Sprintf("%s %s exec %s %.8x", filepath.Base(self), strings.Join(o.args, " "), tier,
		sha256.Sum256(fmt.Append(nil, l.rules)))
	if o.repeat.rounds > 0 {
		flags = append(flags, "-count=1") // no cached results
		stop := spin(o.repeat.load)
		defer stop()
	}
	cmd := goCommand(slices.Concat([]string{"test", "-json", "-exec", wrapper}, packages, flags)...)
	cmd.Env = append(os.Environ(), rootVariable+"="+root,
		"PATH="+filepath.Dir(self)+string(os.PathListSeparator)+os.Getenv("PATH"))
	return newReport(os.Stdout, len(packages)).follow(cmd)
}

// testedPackages returns the folders, relative to the root, of the packages that match a pattern and have tests.
func testedPackages(root string, patterns []string) ([]string, error) {
	const format = "{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}"
	out, err := goCommand(append([]string{"list", "-C", root, "-find", "-f", format}, patterns...)...).Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var dirs []string
	for line := range strings.Lines(string(out)) {
		dir, err := filepath.Rel(root, strings.TrimSuffix(line, "\n"))
		if err != nil {
			return nil, err
		}
		dirs = append(dirs, dir)
	}
	return dirs, nil
}

func goCommand(args ...string) *exec.Cmd {
	cmd := exec.Command(cmp.Or(os.Getenv("GO"), "go"), args...)
	cmd.Stderr = os.Stderr
	return cmd
}
