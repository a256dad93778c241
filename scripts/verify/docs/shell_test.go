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
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

// Three rules keep the examples away from any cluster but their own: flotilla is the wrapper in testdata, PATH has no
// other network client, and a block that names an address is refused, unless the wrapper replaces that address. They
// guard against mistakes; this is no sandbox.
var (
	exampleTools = strings.Fields("bash cat cut date grep head mkdir mktemp rm sed seq sleep sort tail tee tr wc")
	namesAddress = regexp.MustCompile(`--brokers|--traces|kafka-check|localhost|://|/dev/(tcp|udp)|\d+(\.\d+){3}`)

	// brokerAddress matches 127.0.0.1:72NL, the address of listener L of broker N, where N may be a variable.
	brokerAddress = regexp.MustCompile(`(--brokers )?127\.0\.0\.1:72([1-3]|\$\{\w+\})[0-4]\b`)
)

// exampleListeners is the number of addresses that brokerAddress stands for.
const exampleListeners = 3 * 5

const pageTimeout = 3 * time.Minute

// TestShellExamples runs the sh blocks of each page in order, in one shell and a directory that has only the demo's
// data. A text block that is marked <!-- exact output --> must be the standard output of the block before it.
func TestShellExamples(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the binary and starts clusters")
	}
	binary := buildFlotilla(t)
	for _, name := range []string{"start/getting-started.md", "start/run-a-cluster.md", "operating/replay.md"} {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(filepath.Join(root, "docs", name))
			if err != nil {
				t.Fatal(err)
			}
			out, err := runPage(t, binary, string(text))
			t.Log(out)
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// shellScript joins the blocks to run. Each command keeps the line number that it has on the page. If a block has exact
// output, the script saves its standard output under the line number of that output.
func shellScript(p page) (string, error) {
	const prelude = `set -euo pipefail; trap 'echo "line $LINENO failed: $BASH_COMMAND" >&2' ERR; `
	script := prelude
	for i, b := range p.blocks {
		if b.language != "sh" || b.skipped || b.needsClients {
			continue
		}
		if found := namesAddress.FindString(brokerAddress.ReplaceAllString(b.code, "")); found != "" {
			return "", fmt.Errorf("block at line %d: %q could reach another server: remove it, or mark the block with "+
				"<!-- not run: reason -->", b.line, found)
		}
		redirect := "exec >&2"
		if i+1 < len(p.blocks) && p.blocks[i+1].exact {
			redirect = fmt.Sprintf(`exec >"$EXAMPLE_STATE/%d"`, p.blocks[i+1].line)
		}
		script += strings.Repeat("\n", b.line-2-strings.Count(script, "\n")) + redirect + "\n" + b.code
	}
	if script == prelude {
		return "", errors.New("no sh block to run")
	}
	return script, nil
}

// compareOutput checks the page's exact output against the files that its script has saved. Spacing does not count.
func compareOutput(p page, dir string) error {
	for _, b := range p.blocks {
		if !b.exact {
			continue
		}
		out, err := os.ReadFile(filepath.Join(dir, fmt.Sprint(b.line)))
		if err != nil {
			return err
		}
		if !slices.Equal(strings.Fields(string(out)), strings.Fields(b.code)) {
			return fmt.Errorf("line %d shows:\n%s\nbut the commands printed:\n%s", b.line, b.code, out)
		}
	}
	return nil
}

// linkDemoData puts the demo's data where it is in a checkout.
func linkDemoData(t *testing.T, dir string) {
	t.Helper()
	const data = "scripts/demo/data"
	source, err := filepath.Abs(filepath.Join(root, data))
	if err == nil {
		err = os.MkdirAll(filepath.Join(dir, filepath.Dir(data)), 0o700)
	}
	if err == nil {
		err = os.Symlink(source, filepath.Join(dir, data))
	}
	if err != nil {
		t.Fatal(err)
	}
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
	p := parsePage(text)
	script, err := shellScript(p)
	if err != nil {
		return "", err
	}
	lease, err := ports.Reserve(exampleListeners)
	if err != nil {
		return "", err
	}
	defer lease.Release()
	state, work := t.TempDir(), t.TempDir()
	linkDemoData(t, work)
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
		"EXAMPLE_ADDRS=" + strings.Join(lease.Addrs, " "),
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return "", err
	}
	err = cmd.Wait()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	if err == nil {
		err = compareOutput(p, state)
	}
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
	const broker = "n=1; flotilla broker --grpc-addr 127.0.0.1:72${n}0 --peer-addr 127.0.0.1:7211 " +
		"--gossip-addr 127.0.0.1:7212 --kafka-addr 127.0.0.1:7213 --metrics-addr 127.0.0.1:7214\n"
	const exact = "\n```\n<!-- exact output -->\n```text\n"
	for _, c := range []struct {
		name, code, want string
		fails            bool
	}{
		{"free ports", start, "mock dev --port-base 0", false},
		{"own cluster", start + "flotilla topic list", "mock topic list brokers=own config=none", false},
		{"before the start", "flotilla topic list", "not running", true},
		{"after the stop", start + "kill $! && wait\nflotilla topic list", "not running", true},
		{"explicit address", "flotilla topic list --brokers other", "could reach another server", true},
		{"broker on default ports", "flotilla broker", "needs --grpc-addr", true},
		{"broker on reserved ports", broker + "FLOTILLA_BROKERS=127.0.0.1:7210 flotilla health", "mock health", false},
		{"no such broker", "n=4; flotilla health --brokers 127.0.0.1:72${n}0", "no reserved address", true},
		{"other port", "FLOTILLA_BROKERS=127.0.0.1:7070 flotilla health", "could reach another server", true},
		{"other host", "FLOTILLA_BROKERS=other flotilla health", "no reserved address", true},
		{"right output", "echo a b" + exact + "a  b", "", false},
		{"wrong output", "echo a" + exact + "b", "but the commands printed", true},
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
