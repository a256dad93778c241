package docs

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

var clientsDir = flag.String("clients", "", "directory with flotilla and the clients; see 'make test-examples'")

// clientsPrelude starts the cluster on its default ports, in a network that has only a loopback interface.
const clientsPrelude = `set -euo pipefail
ip link set lo up
: > ready
flotilla dev > ready 2> dev.log &
until grep -q '^ready' ready; do kill -0 $!; sleep 0.1; done
`

// duckDBPrelude installs DuckDB's extensions from their Python packages, because an example cannot download them.
const duckDBPrelude = `python3 -c '
from duckdb_extensions import import_extension
for name in ("avro", "httpfs", "iceberg"): import_extension(name)'
`

// interpreters has the command that runs a block of each language. Shell blocks of one page share their variables.
var interpreters = map[string]string{"sh": "source", "python": "python3"}

// TestClientExamples runs the blocks marked <!-- run with clients --> as they are written, against 'flotilla dev'. If
// the next block is a text block, it must equal the standard output. Each page gets its own network namespace, so an
// example can reach neither a developer's cluster nor a cloud service.
//
// A block marked <!-- save as NAME --> becomes a file in the page's directory. Of a block marked
// <!-- install and run -->, only the last line runs in the namespace. The lines before it need the package registries,
// so they run first, with the developer's network and environment.
func TestClientExamples(t *testing.T) {
	if *clientsDir == "" {
		t.Skip("needs third-party clients: run 'make test-examples'")
	}
	const tools = "bash curl grpcurl ip java javac kcat mosquitto_pub mosquitto_sub mvn node npm"
	for _, tool := range strings.Fields(tools) {
		if _, err := exec.LookPath(tool); err != nil {
			t.Fatalf("install %s: %v", tool, err)
		}
	}
	documents(t, func(path, text string) {
		blocks := parsePage(text).blocks
		if slices.ContainsFunc(blocks, func(b block) bool { return b.needsClients }) {
			t.Run(filepath.Base(path), func(t *testing.T) { checkClientExamples(t, blocks) })
		}
	})
}

func checkClientExamples(t *testing.T, blocks []block) {
	t.Helper()
	dir := t.TempDir()
	script := clientsPrelude
	if slices.ContainsFunc(blocks, func(b block) bool { return b.needsClients && strings.Contains(b.code, "duckdb") }) {
		script += duckDBPrelude
	}
	for _, b := range blocks {
		if b.file != "" {
			writeFile(t, filepath.Join(dir, b.file), b.code)
		}
		if !b.needsClients {
			continue
		}
		if b.installs {
			lastLine := strings.LastIndex(strings.TrimSpace(b.code), "\n") + 1
			install(t, dir, b.code[:lastLine])
			b.code = b.code[lastLine:]
		}
		interpreter, ok := interpreters[b.language]
		if !ok {
			t.Fatalf("line %d: cannot run %q", b.line, b.language)
		}
		source := fmt.Sprintf("line%d.%s", b.line, b.language)
		writeFile(t, filepath.Join(dir, source), b.code)
		script += fmt.Sprintf("echo running line %d; %s ./%s > line%[1]d.out\n", b.line, interpreter, source)
	}
	if log, err := runIsolated(t, dir, script); err != nil {
		t.Fatalf("%v\n%s", err, log)
	}
	for i, shown := range blocks[1:] {
		example := blocks[i]
		if !example.needsClients || shown.language != "text" {
			continue
		}
		out, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("line%d.out", example.line)))
		if err != nil {
			t.Fatal(err)
		}
		if strings.TrimSpace(string(out)) != strings.TrimSpace(shown.code) {
			t.Errorf("line %d printed:\n%s\nbut the page shows:\n%s", example.line, out, shown.code)
		}
	}
}

// install runs the commands with which a page installs a client into its directory.
func install(t *testing.T, dir, commands string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", commands)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s%v\n%s", commands, err, out)
	}
}

// runIsolated runs a script in new namespaces. The shell is the first process there, so all others end with it.
func runIsolated(t *testing.T, dir, script string) ([]byte, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), pageTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Dir = dir
	cmd.Env = []string{
		fmt.Sprintf("PATH=%s:%[1]s/examples-python/bin:%s", *clientsDir, os.Getenv("PATH")),
		"HOME=" + dir, "AWS_EC2_METADATA_DISABLED=true", "NO_GCE_CHECK=true",
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	return cmd.CombinedOutput()
}
