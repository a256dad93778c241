// Package conformance runs RabbitMQ applications through a load balancer while brokers are killed. Run it with
// 'make conformance-amqp', which installs the clients.
package conformance

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	brokers = 3
	// phase is how long the load runs with a broker down, and again with all brokers up.
	phase = 4 * time.Second
)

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

// start returns a cluster, and the URL of a load balancer in front of it.
func start(t *testing.T) (*procs.Cluster, string) {
	lease, err := ports.Reserve(brokers)
	must(t, err)
	t.Cleanup(lease.Release)
	cluster, err := procs.NewCluster(procs.Config{Binary: built("flotilla"), Brokers: brokers,
		Wrap: func(i int, argv []string) []string { return append(argv, "--amqp-addr", lease.Addrs[i]) }})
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
	return cluster, "amqp://guest:guest@" + balancer.Addr()
}

// underKills runs a client. Once it prints a line with the text ready, each broker is killed and restarted in turn.
// Then the client's standard input is closed, and it must exit with status 0. underKills returns its later output.
func underKills(t *testing.T, ready string, argv ...string) string {
	cluster, url := start(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	if i := slices.Index(argv, "$AMQP_URL"); i >= 0 {
		argv[i] = url
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	var log bytes.Buffer
	cmd.Env = []string{"AMQP_URL=" + url, "WORK_DIR=" + t.TempDir(), "PYTHONDONTWRITEBYTECODE=1"}
	cmd.Stderr, cmd.WaitDelay = &log, time.Second
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	lines := bufio.NewReader(stdout)
	for line := ""; !strings.Contains(line, ready); {
		if line, err = lines.ReadString('\n'); err != nil {
			t.Fatalf("the client ended before it was ready: %v\n%s", cmd.Wait(), &log)
		}
	}
	output := make(chan []byte, 1)
	go func() {
		rest, _ := io.ReadAll(lines)
		output <- rest
	}()
	phases := time.NewTicker(phase)
	defer phases.Stop()
	for i := range brokers {
		cluster.Kill(i)
		<-phases.C
		must(t, cluster.Start(ctx, i))
		<-phases.C
	}
	_ = stdin.Close()
	rest := <-output
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v\n%s\n%s", err, rest, &log)
	}
	return string(rest)
}

func TestCelery(t *testing.T) {
	t.Log(underKills(t, "ready", built("amqp-python/bin/python"), "celery_app.py"))
}

func TestSpring(t *testing.T) {
	t.Log(underKills(t, "ready", "java", "-cp", built("amqp-spring/*"), "SpringApp.java"))
}

func TestPerfTest(t *testing.T) {
	for name, flags := range map[string]string{
		"defaults": "",
		"quorum":   "--quorum-queue --queue jobs --producers 2 --consumers 2 --confirm 100 --qos 100 --size 1024",
	} {
		t.Run(name, func(t *testing.T) {
			seconds := int((2*brokers*phase + 15*time.Second).Seconds()) // the client reconnects after 5 s
			argv := []string{"java", "-cp", built("amqp-perftest/*"), "com.rabbitmq.perf.PerfTest", "--rate", "500",
				"--uri", "$AMQP_URL", "--time", fmt.Sprint(seconds)}
			out := underKills(t, "received: ", append(argv, strings.Fields(flags)...)...)
			flowing := fmt.Sprintf(`time (%d|%d)\.\d+ s, sent: [1-9].*received: [1-9]`, seconds-3, seconds-2)
			if !regexp.MustCompile(flowing).MatchString(out) {
				t.Errorf("messages did not flow at the end:\n%s", out)
			}
		})
	}
}
