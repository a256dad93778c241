//go:build unix

package docs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Three rules keep the examples away from any cluster but their own: flotilla is the wrapper in testdata, PATH has no
// other network client, and a block that names an address is refused. They guard against mistakes; this is no sandbox.
var (
	exampleTools = strings.Fields("bash cat cut grep head mkdir mktemp rm sed seq sleep sort tail tee tr wc")
	namesAddress = regexp.MustCompile(`--brokers|--traces|kafka-check|localhost|://|/dev/(tcp|udp)|\d+(\.\d+){3}`)
)

const pageTimeout = 3 * time.Minute

// TestShellExamples runs the sh blocks of Getting started in order, in one shell and an empty directory.
func TestShellExamples(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the binary and starts clusters")
	}
	binary := filepath.Join(t.TempDir(), "flotilla")
	goBuild(t, "-o", binary, "./cmd/flotilla")
	text, err := os.ReadFile(filepath.Join(root, "docs/start/getting-started.md"))
	if err != nil {
		t.Fatal(err)
	}
	out, err := runPage(t, binary, string(text))
	t.Log(out)
	if err != nil {
		t.Error(err)
	}
}

// shellScript joins the blocks to run. Each command keeps the line number that it has on the page.
func shellScript(p page) (string, error) {
	const prelude = `set -euo pipefail; trap 'echo "line $LINENO failed: $BASH_COMMAND" >&2' ERR` + "\n"
	script := prelude
	for _, b := range p.blocks {
		if b.language != "sh" || b.skipped || b.needsClients {
			continue
		}
		if found := namesAddress.FindString(b.code); found != "" {
			return "", fmt.Errorf("block at line %d: %q could reach another server: remove it, or mark the block with "+
				"<!-- not run: reason -->", b.line, found)
		}
		script += strings.Repeat("\n", b.line-1-strings.Count(script, "\n")) + b.code
	}
	if script == prelude {
		return "", errors.New("no sh block to run")
	}
	return script, nil
}

// examplePath returns a directory with the only programs that examples can call by name.
func examplePath(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range append([]string{"testdata/flotilla"}, exampleTools...) {
		path, err := exec.LookPath(name)
		if err == nil {
			path, err = filepath.Abs(path)
		}
		if err == nil {
			err = os.Symlink(path, filepath.Join(dir, filepath.Base(name)))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// runPage runs a page's examples, kills what they leave running, and returns their output.
func runPage(t *testing.T, binary, text string) (string, error) {
	t.Helper()
	script, err := shellScript(parsePage(text))
	if err != nil {
		return "", err
	}
	state, work := t.TempDir(), t.TempDir()
	scriptFile := filepath.Join(state, "page")
	writeFile(t, scriptFile, script)
	// With a pipe in place of a file, Wait would also wait for background processes.
	output, err := os.Create(filepath.Join(state, "output"))
	if err != nil {
		return "", err
	}
	defer output.Close()

	ctx, cancel := context.WithTimeout(t.Context(), pageTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", scriptFile)
	cmd.Dir, cmd.Stdout, cmd.Stderr = work, output, output
	cmd.Env = []string{
		"PATH=" + examplePath(t), "HOME=" + work, "TMPDIR=" + work, "EXAMPLE_BINARY=" + binary, "EXAMPLE_STATE=" + state,
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return "", err
	}
	err = cmd.Wait()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	out, readErr := os.ReadFile(output.Name())
	return string(out), errors.Join(err, ctx.Err(), readErr)
}

// TestRunPage uses a mock binary that opens no connections.
func TestRunPage(t *testing.T) {
	mock, err := filepath.Abs("testdata/mock")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("FLOTILLA_BROKERS", "inherited")
	t.Setenv("FLOTILLA_CONFIG", "inherited")
	const start = "flotilla dev &\nuntil flotilla health; do sleep 0.05; done\n"
	for _, c := range []struct {
		name, code, want string
		fails            bool
	}{
		{"free ports", start, "mock dev --port-base 0", false},
		{"own cluster", start + "flotilla topic list", "mock topic list brokers=own config=none", false},
		{"before the start", "flotilla topic list", "not running", true},
		{"after the stop", start + "kill $! && wait\nflotilla topic list", "not running", true},
		{"explicit address", "flotilla topic list --brokers other", "could reach another server", true},
		{"broker", "flotilla broker", "with 'flotilla dev'", true},
		{"other programs", "go version", "command not found", true},
		{"one shell", "a=kept\n```\n```sh\necho $a", "kept", false},
		{"skipped block", "echo ran\n```\n<!-- not run: fails -->\n```sh\nfalse", "ran", false},
		{"block for clients", "echo ran\n```\n<!-- run with clients -->\n```sh\nfalse", "ran", false},
		{"failure", "true\n```\ntext\n```sh\nfalse | cat\ntrue", "line 6 failed", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			out, err := runPage(t, mock, "```sh\n"+c.code+"\n```\n")
			if (err != nil) != c.fails || !strings.Contains(fmt.Sprint(out, err), c.want) {
				t.Errorf("got error %v, want failure=%v and %q in:\n%s", err, c.fails, c.want, out)
			}
		})
	}
}
