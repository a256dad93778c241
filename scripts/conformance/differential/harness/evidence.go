package harness

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

var evidenceFlag = flag.String("evidence", root+"/bin/replay/failures", "the folder for the evidence of failed replays")

const (
	// mostEvidence is the number of failures of one suite whose evidence is kept. Each has a copy of the brokers' data.
	mostEvidence = 3
	// inspectTimeout bounds all commands that describe one failure.
	inspectTimeout = time.Minute
)

// keptPaths has a key for each log and data directory of the running brokers. Its value is the name of the copy.
var keptPaths sync.Map

// KeepOnFailure adds a file or folder to the evidence of each replay that fails before the end of the test.
func KeepOnFailure(t *testing.T, name, path string) {
	keptPaths.Store(path, name)
	t.Cleanup(func() { keptPaths.Delete(path) })
}

// keepEvidence saves the state of the brokers, and returns a line that says where. It must run before the session
// deletes the scenario's queues. The brokers keep running, so the copy of their data is not atomic.
func (r *runner) keepEvidence(ctx context.Context, s Scenario, namespace string, found Difference) string {
	if r.evidenceDir == "" {
		return ""
	}
	failures := r.failures.Add(1)
	if failures > mostEvidence {
		return ""
	}
	dir, err := filepath.Abs(filepath.Join(r.evidenceDir, s.Name+"-"+namespace))
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		return fmt.Sprintf("  cannot keep the evidence: %v\n", err)
	}
	report := fmt.Sprintf("%s\n%v\n%v\n", time.Now().Format(time.RFC3339Nano), found, s)
	report += inspect(ctx, r.server, namespace)
	err = os.WriteFile(filepath.Join(dir, "report.txt"), []byte(report), 0o644)
	for path, name := range keptPaths.Range {
		// Unlike os.CopyFS, cp continues after a file that a broker has deleted meanwhile.
		out, failed := exec.Command("cp", "-R", path.(string), filepath.Join(dir, name.(string))).CombinedOutput()
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%w: %.300s", failed, out))
		}
	}
	if err != nil {
		return fmt.Sprintf("  the evidence in %s is incomplete: %v\n", dir, err)
	}
	return fmt.Sprintf("  the evidence is in %s\n", dir)
}

// inspect returns what the CLI shows of the cluster, and of each topic that has the namespace in its name.
func inspect(ctx context.Context, server *Server, namespace string) string {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	var report strings.Builder
	run := func(args ...string) string {
		fmt.Fprintln(&report, "\n$ flotilla", strings.Join(args, " "))
		args = append(args, "--brokers", strings.Join(server.Addrs["grpc"], ","))
		out, err := exec.CommandContext(ctx, server.Facts["binary"], args...).CombinedOutput()
		report.Write(out)
		if err != nil {
			fmt.Fprintln(&report, err)
		}
		return string(out)
	}
	for line := range strings.Lines(run("topic", "list")) {
		if topic, _, _ := strings.Cut(line, " "); strings.Contains(topic, namespace) {
			run("queue", "describe", topic)
			run("consume", topic, "--until", "end", "--output", "json")
		}
	}
	run("cluster", "status")
	return report.String()
}
