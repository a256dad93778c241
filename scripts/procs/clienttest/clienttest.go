// Package clienttest runs third-party clients against broker processes, through a load balancer and while brokers are
// killed. The modules in scripts/conformance use it.
package clienttest

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	// Brokers is the size of a cluster.
	Brokers = 3
	// Phase is how long UnderKills runs with a broker down, and again with all brokers up.
	Phase = 4 * time.Second
)

// Built returns the path of something that the Makefile puts in bin. CONFORMANCE_BIN names another directory.
func Built(name string) string {
	return filepath.Join(cmp.Or(os.Getenv("CONFORMANCE_BIN"), "../../../bin"), name)
}

// Must fails the test on an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Cluster is a running cluster. Its maps have the names of protocols as keys.
type Cluster struct {
	*procs.Cluster
	Direct   map[string][]string // the address of each broker
	Balanced map[string]string   // the address of a load balancer
}

// Start runs a cluster that serves Kafka and the given protocols until the test ends.
func Start(t testing.TB, protocols ...string) *Cluster {
	c := &Cluster{Direct: map[string][]string{}, Balanced: map[string]string{}}
	var err error
	c.Cluster, err = procs.NewCluster(procs.Config{Binary: Built("flotilla"), Brokers: Brokers, Kafka: true,
		Extra: []string{"--offsets-partitions=3"}, Listeners: protocols})
	Must(t, err)
	t.Cleanup(func() {
		for i := 0; i < Brokers && t.Failed(); i++ {
			t.Log(c.LogTail(i))
		}
		Must(t, c.Close())
	})
	for _, p := range protocols {
		balancer, err := procs.NewBalancer(c.ListenerAddrs(p))
		Must(t, err)
		t.Cleanup(balancer.Close)
		c.Direct[p], c.Balanced[p] = c.ListenerAddrs(p), balancer.Addr()
	}
	Must(t, c.StartAll(t.Context()))
	return c
}

// Command returns a command with an empty environment that ends with the test, or after five minutes.
func Command(t testing.TB, argv ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env, cmd.WaitDelay = []string{"PYTHONDONTWRITEBYTECODE=1"}, time.Second
	return cmd
}

// Output runs a command that must succeed.
func Output(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// Background starts a command and waits for a line with the text ready. finish closes its standard input, requires
// exit status 0, and returns its later output.
func Background(t testing.TB, ready string, cmd *exec.Cmd) (finish func() string) {
	var log bytes.Buffer
	cmd.Stderr = &log
	stdin, err := cmd.StdinPipe()
	Must(t, err)
	stdout, err := cmd.StdoutPipe()
	Must(t, err)
	Must(t, cmd.Start())
	lines := bufio.NewReader(stdout)
	for line := ""; !strings.Contains(line, ready); {
		if line, err = lines.ReadString('\n'); err != nil {
			t.Fatalf("the program ended before it was ready: %v\n%s", cmd.Wait(), &log)
		}
	}
	output := make(chan []byte, 1)
	go func() {
		rest, _ := io.ReadAll(lines)
		output <- rest
	}()
	return func() string {
		_ = stdin.Close()
		rest := <-output
		if err := cmd.Wait(); err != nil {
			t.Fatalf("%v\n%s\n%s", err, rest, &log)
		}
		return string(rest)
	}
}

// UnderKills runs a client as Background does, while each broker is killed and restarted in turn.
func (c *Cluster) UnderKills(t testing.TB, ready string, cmd *exec.Cmd) string {
	finish := Background(t, ready, cmd)
	phases := time.NewTicker(Phase)
	defer phases.Stop()
	for i := range Brokers {
		c.Kill(i)
		<-phases.C
		Must(t, c.Start(t.Context(), i))
		<-phases.C
	}
	return finish()
}
