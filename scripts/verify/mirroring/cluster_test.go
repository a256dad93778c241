package mirroring

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

var binary = flag.String("flotilla", "", "absolute path of the binary")

const patience = 90 * time.Second

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t testing.TB, try func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(250 * time.Millisecond) {
		if err := try(); err == nil || time.Now().After(deadline) {
			check(t, err)
			return
		}
	}
}

// region is a Flotilla cluster. Other regions reach it at remote, through a wan.
type region struct {
	*procs.Cluster
	t      testing.TB
	remote string
}

func startRegion(t testing.TB, brokers int, w *wan) *region {
	if *binary == "" {
		t.Skip("needs -flotilla")
	}
	var listeners, remote []string
	for i := range brokers {
		inner := ports.For(t)
		remote = append(remote, w.forward(t, inner))
		listeners = append(listeners, "--kafka-listener=WAN="+inner+",advertised="+remote[i])
	}
	c, err := procs.NewCluster(procs.Config{Binary: *binary, Brokers: brokers, Kafka: true, Metrics: true,
		Wrap: func(i int, argv []string) []string { return append(argv, listeners[i]) }})
	check(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.LogTail(0))
		}
		check(t, c.Close())
	})
	check(t, c.StartAll(t.Context()))
	return &region{c, t, strings.Join(remote, ",")}
}

func (r *region) try(args string) (string, error) {
	argv := append(strings.Fields(args), "--brokers", strings.Join(r.Addrs(), ","))
	out, err := exec.CommandContext(r.t.Context(), *binary, argv...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("flotilla %s: %w: %s", args, err, out)
	}
	return string(out), err
}

func (r *region) run(args string) {
	r.t.Helper()
	out, err := r.try(args)
	check(r.t, err)
	r.t.Logf("flotilla %s\n%s", args, out)
}

// await repeats a command until it prints want.
func (r *region) await(args, want string) {
	r.t.Helper()
	eventually(r.t, func() error {
		out, err := r.try(args)
		if !strings.Contains(out, want) {
			return fmt.Errorf("flotilla %s: no %q in %s", args, want, out)
		}
		return err
	})
}

func connect(t testing.TB, addrs []string, opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addrs...), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

// consume passes records to each until it has returned true.
func consume(t testing.TB, c *kgo.Client, each func(*kgo.Record) (done bool)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for done := false; !done; check(t, ctx.Err()) {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { done = each(r) || done })
	}
}
