package layering

import (
	"bufio"
	"errors"
	"io/fs"
	"iter"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // parsing the repository makes much garbage
	m.Run()
}

// goLines runs the go command in the root of the module, and yields its output, which can be very large.
func goLines(t *testing.T, args ...string) iter.Seq[string] {
	dependOnSources(t)
	return func(yield func(string) bool) {
		var stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir, cmd.Stderr = "../..", &stderr
		stdout, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(stdout)
		lines.Buffer(make([]byte, 64<<10), 64<<20)
		for more := true; more && lines.Scan(); {
			more = yield(lines.Text())
		}
		if err := errors.Join(lines.Err(), stdout.Close(), cmd.Wait()); err != nil {
			t.Fatalf("go %s: %v\n%s", args[0], err, stderr.String())
		}
	}
}

// dependOnSources lists every folder, so that a change of any file ends the cached result of these tests. Go's test
// cache does not know what a child process reads.
func dependOnSources(t *testing.T) {
	err := fs.WalkDir(os.DirFS("../.."), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && name != "." && (name == "bin" || isIgnoredFolder(entry.Name())) {
			return fs.SkipDir
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
