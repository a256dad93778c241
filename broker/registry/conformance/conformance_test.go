// Package conformance runs schema registry clients through a load balancer while brokers are killed. Run it with
// 'make conformance-registry', which installs the clients.
package conformance

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const brokers = 3

// built returns the path of something that the Makefile puts in bin.
func built(name string) string {
	return filepath.Join(cmp.Or(os.Getenv("CONFORMANCE_BIN"), "../../../bin"), name)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start returns a cluster, and the URL of a load balancer in front of its registry.
func start(t *testing.T) (*procs.Cluster, string) {
	lease, err := ports.Reserve(brokers)
	must(t, err)
	t.Cleanup(lease.Release)
	cluster, err := procs.NewCluster(procs.Config{Binary: built("flotilla"), Brokers: brokers, Kafka: true,
		Extra: []string{"--offsets-partitions=3"},
		Wrap:  func(i int, argv []string) []string { return append(argv, "--registry-addr", lease.Addrs[i]) }})
	must(t, err)
	t.Cleanup(func() {
		for i := 0; i < brokers && t.Failed(); i++ {
			t.Log(cluster.LogTail(i))
		}
		must(t, cluster.Close())
	})
	must(t, cluster.StartAll(t.Context()))
	balancer, err := procs.NewBalancer(lease.Addrs)
	must(t, err)
	t.Cleanup(balancer.Close)
	return cluster, "http://" + balancer.Addr()
}

// underKills kills and restarts each broker in turn. It calls round at first, and directly after each step.
func underKills(t *testing.T, cluster *procs.Cluster, round func()) {
	round()
	for i := range brokers {
		cluster.Kill(i)
		round()
		must(t, cluster.Start(t.Context(), i))
		round()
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
