// Package conformance runs schema registry clients through a load balancer while brokers are killed. Run it with
// 'make conformance-registry', which installs the clients.
package conformance

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

var built, must = clienttest.Built, clienttest.Must

// start returns a cluster, and the URL of a load balancer in front of its registry.
func start(t *testing.T) (*procs.Cluster, string) {
	c := clienttest.Start(t, "registry")
	return c.Cluster, "http://" + c.Balanced["registry"]
}

// underKills kills and restarts each broker in turn. It calls round at first, and directly after each step.
func underKills(t *testing.T, cluster *procs.Cluster, round func()) {
	round()
	for i := range clienttest.Brokers {
		cluster.Kill(i)
		round()
		must(t, cluster.Start(t.Context(), i))
		round()
	}
}

func TestPythonContexts(t *testing.T) {
	_, url := start(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, built("registry-python/bin/python"), "contexts.py", url)
	cmd.Env = []string{}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestPython(t *testing.T) {
	cluster, url := start(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, built("registry-python/bin/python"), "serializers.py", url,
		strings.Join(cluster.KafkaAddrs(), ","), built("flotilla"), strings.Join(cluster.Addrs(), ","))
	var log bytes.Buffer
	cmd.Env, cmd.Stderr, cmd.WaitDelay = []string{}, &log, time.Second
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	lines := bufio.NewScanner(stdout)
	underKills(t, cluster, func() {
		fmt.Fprintln(stdin)
		if !lines.Scan() {
			t.Fatalf("the client ended: %v\n%s", cmd.Wait(), &log)
		}
	})
	_ = stdin.Close()
	for lines.Scan() {
		t.Log(lines.Text())
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, &log)
	}
}
