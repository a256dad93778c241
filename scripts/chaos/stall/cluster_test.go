package stall

import (
	"context"
	"flag"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

var binaryFlag = flag.String("flotilla", "", "the broker binary; empty: the tests are skipped")

const (
	mib         = 1 << 20
	memoryLimit = 512 * mib
	// stepTimeout ends a step that hangs.
	stepTimeout = 90 * time.Second
)

func brokerBinary(t *testing.T) string {
	if *binaryFlag == "" || runtime.GOOS != "linux" {
		t.Skip("needs Linux and a broker binary: run 'make test-stall'")
	}
	return *binaryFlag
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually returns the last error of check if that does not succeed within stepTimeout.
func eventually(ctx context.Context, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for {
		err := check()
		if err == nil || measure.Pause(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

// cluster is unsecured, so all clients are the same user, and no share protects the healthy ones.
type cluster struct {
	*procs.Cluster
	t      *testing.T
	native *client.Client
}

func startCluster(t *testing.T, brokers int, wrap func(i int, argv []string) []string) *cluster {
	listeners := []string{"grpc", "kafka", "metrics"} // procs has fields for these
	builtIn := len(listeners)
	for _, p := range paths {
		if !slices.Contains(listeners, p.listener) {
			listeners = append(listeners, p.listener)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	running, native, err := procs.Serve(ctx, procs.Config{
		Binary: brokerBinary(t), Brokers: brokers, Kafka: true, Metrics: true, Listeners: listeners[builtIn:], Wrap: wrap,
		Extra: []string{"--memory-limit=512MiB", "--offsets-partitions=1"},
	})
	must(t, err)
	c := &cluster{running, t, native}
	t.Cleanup(c.close)
	must(t, native.Admin().AlterBrokerSettings(ctx, -1,
		map[string]string{"group.share.auto.offset.reset": "earliest", "auto.leader.rebalance.enable": "false"}, nil))
	return c
}

func (c *cluster) close() {
	_ = c.native.Close()
	for i := range c.Addrs() {
		log, _ := os.ReadFile(c.LogFile(i)) // LogTail reports the error
		if at := strings.Index(string(log), "panic"); at >= 0 {
			c.t.Errorf("broker %d has panicked: %.4000s", i+1, log[at:])
		} else if c.t.Failed() {
			c.t.Logf("the log of broker %d ends with:\n%s", i+1, c.LogTail(i))
		}
	}
	must(c.t, c.Close())
}

func (c *cluster) addressesOf(broker int) func(listener string) string {
	return func(listener string) string {
		switch listener {
		case "grpc":
			return c.Addrs()[broker]
		case "kafka":
			return c.KafkaAddrs()[broker]
		case "metrics":
			return c.MetricsAddr(broker)
		}
		return c.ListenerAddrs(listener)[broker]
	}
}

// metric adds up the series of a metric.
func (c *cluster) metric(broker int, name string) float64 {
	all, err := c.Metrics(c.t.Context(), broker)
	must(c.t, err)
	return sumOf(all, name)
}

func sumOf(all map[string]float64, name string) (sum float64) {
	for series, value := range all {
		if series == name || strings.HasPrefix(series, name+"{") {
			sum += value
		}
	}
	return sum
}

// cpuPerSecond measures the processor time of the first broker.
func (c *cluster) cpuPerSecond(window time.Duration) time.Duration {
	before, err := c.Usage(0)
	must(c.t, err)
	began := time.Now()
	time.Sleep(window)
	after, err := c.Usage(0)
	must(c.t, err)
	return time.Duration(float64(after.CPU-before.CPU) / time.Since(began).Seconds()).Round(time.Millisecond)
}
