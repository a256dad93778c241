//go:build unix

package docs

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// TestGoClientPrograms runs the programs of the Go client's page until they print something, and then sends SIGTERM.
func TestGoClientPrograms(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the binary and starts a broker")
	}
	cluster, c, err := procs.Serve(t.Context(), procs.Config{Binary: buildFlotilla(t), Brokers: 1, Kafka: true,
		Extra: []string{"--offsets-partitions=1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	defer c.Close()
	programs := goClientPrograms(t)
	first, address := buildProgram(t, programs[0]), cluster.Addrs()[0]

	if err := runUntil(t, first, address, "ada=rope"); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
	group, err := c.Admin().DescribeGroup(t.Context(), "billing")
	if err != nil || len(group.Members) > 0 {
		t.Errorf("a successor would have to wait for %+v: %v", group.Members, err)
	}

	_ = runUntil(t, first, cluster.KafkaAddrs()[0], "is a gRPC port") // the program fails to create its topic
	if err := runUntil(t, buildProgram(t, programs[1]), address, "mails"); err != nil {
		t.Errorf("the worker after SIGTERM: %v", err)
	}

	// The program names a missing topic, and reads it once it exists.
	early := buildProgram(t, strings.Replace(programs[0], `[]string{"orders"}`, `[]string{"late"}`, 1))
	await, stop := startProgram(t, early, address)
	await("late: the topic does not exist")
	if _, err := c.Admin().CreateTopic(t.Context(), client.TopicSpec{Name: "late", Partitions: 1}); err != nil {
		t.Error(err)
	}
	if err := c.Queue("late").Send(t.Context(), &client.Record{Value: []byte("at last")}); err != nil {
		t.Error(err)
	}
	await("at last")
	if err := stop(); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
}

func goClientPrograms(t *testing.T) (programs []string) {
	text, err := os.ReadFile(filepath.Join(root, "docs/reference/go-client.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range parsePage(string(text)).blocks {
		if b.language == "go" {
			programs = append(programs, b.code)
		}
	}
	return programs
}

func buildProgram(t *testing.T, code string) string {
	binary := filepath.Join(t.TempDir(), "program")
	writeFile(t, binary+".go", code)
	goBuild(t, "-o", binary, binary+".go")
	return binary
}

// runUntil sends a program SIGTERM once it has printed a text, and returns how it ended.
func runUntil(t *testing.T, binary, brokers, want string) error {
	await, stop := startProgram(t, binary, brokers)
	await(want)
	return stop()
}

// startProgram returns a function that waits for a text in the program's output, and one that sends it SIGTERM.
func startProgram(t *testing.T, binary, brokers string) (await func(string), stop func() error) {
	ctx, cancel := context.WithTimeout(t.Context(), drillPatience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, binary)
	cmd.Env = []string{"FLOTILLA_BROKERS=" + brokers, "FLOTILLA_TIMEOUT=1h"} // a request that times out is too late
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	await = func(want string) {
		var printed string
		for !strings.Contains(printed, want) && lines.Scan() {
			printed += lines.Text() + "\n"
		}
		if !strings.Contains(printed, want) {
			t.Errorf("the program has printed %q, want %q", printed, want)
		}
	}
	stop = func() error {
		_ = cmd.Process.Signal(syscall.SIGTERM) // Wait reports a program that has ended already
		return cmd.Wait()
	}
	return await, stop
}

// TestProgramsCatchSIGTERM looks for programs that stop in order at Ctrl-C, but not under systemd or Kubernetes.
func TestProgramsCatchSIGTERM(t *testing.T) {
	catches := regexp.MustCompile(`signal\.Notify.*(os\.Interrupt|SIGINT).*`)
	for _, suffix := range []string{".go", ".md"} {
		walk(t, suffix, func(path, text string) {
			for _, call := range catches.FindAllString(text, -1) {
				if !strings.Contains(call, "SIGTERM") {
					t.Errorf("%s: %s", path, call)
				}
			}
		})
	}
}
