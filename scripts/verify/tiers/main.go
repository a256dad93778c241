// Tiers runs one tier of the tests, as tiers.txt defines it, and reports the progress, the failures and the totals.
//
//	tiers quick|long|all PACKAGE... [-FLAG of go test...]
//
// One go command builds and runs all packages of the tier. Its flags are the same for every package, so it starts each
// test binary through this program (see execTest), which adds that package's -test.run or -test.skip.
package main

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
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

func run(args []string) error {
	if len(args) > 3 && args[0] == "exec" {
		return execTest(args[1], args[3:])
	}
	if len(args) < 2 || !slices.Contains([]string{quick, long, all}, args[0]) {
		return errors.New("usage: tiers quick|long|all PACKAGE... [-FLAG of go test...]")
	}
	firstFlag := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") })
	if firstFlag < 0 {
		firstFlag = len(args)
	}
	return runTier(args[0], args[1:firstFlag], args[firstFlag:])
}

func runTier(tier string, patterns, flags []string) error {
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
	wrapper := fmt.Sprintf("%s exec %s %.8x", filepath.Base(self), tier, sha256.Sum256(fmt.Append(nil, l.rules)))
	cmd := goCommand(slices.Concat([]string{"test", "-json", "-exec", wrapper}, packages, flags)...)
	cmd.Env = append(os.Environ(), rootVariable+"="+root,
		"PATH="+filepath.Dir(self)+string(os.PathListSeparator)+os.Getenv("PATH"))
	return newReport(os.Stdout, len(packages)).follow(cmd)
}

// execTest replaces this process with a test binary. The go command has started it in the folder of the package.
func execTest(tier string, command []string) error {
	root := os.Getenv(rootVariable)
	l, err := readList(root)
	if err != nil {
		return err
	}
	here, err := os.Getwd()
	if err != nil {
		return err
	}
	dir, err := filepath.Rel(root, here)
	if err != nil {
		return err
	}
	// The go command caches a result only if it finds this log of the test's inputs, and with -exec it asks for none.
	command = append(command, "-test.testlogfile="+filepath.Join(filepath.Dir(command[0]), "testlog.txt"))
	return syscall.Exec(command[0], append(command, l.rules[dir].flags(tier)...), os.Environ())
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
