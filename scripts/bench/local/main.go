// Command bench measures three brokers on this machine with 'flotilla bench', and profiles them and the client
// meanwhile: produce, consume what was produced, and latency. scripts/bench/peers compares with another system.
//
//	go build -o bin/flotilla ./cmd/flotilla && go run ./scripts/bench/local -flotilla bin/flotilla -profiles bin/profiles
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

const brokers = 3

type options struct {
	binary   string
	time     time.Duration
	profiles string
	extra    string
	tls      bool
	trickle  bool
	rounds   int
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.DurationVar(&o.time, "time", 10*time.Second, "how long to produce, and to measure latencies")
	flag.StringVar(&o.profiles, "profiles", "",
		"directory for CPU profiles of the brokers and the client; empty: none are taken")
	flag.StringVar(&o.extra, "flags", "",
		"more flags for each 'flotilla bench produce' and 'latency', separated by spaces")
	flag.BoolVar(&o.tls, "tls", false, "compare producing with TLS and without instead")
	flag.BoolVar(&o.trickle, "trickle", false, "compare flush=quorum and flush=os on many partitions instead")
	flag.IntVar(&o.rounds, "rounds", 5, "how often each side of a comparison has its turn")
	flag.Parse()
	o.rounds = max(o.rounds, 1)
	procs.Main("bench", func(ctx context.Context) error {
		return procs.GuardDisk(ctx, procs.DiskReserve, func(ctx context.Context) error { return run(ctx, o, os.Stdout) })
	})
}

func run(ctx context.Context, o options, out io.Writer) (err error) {
	if o.profiles != "" {
		if err := os.MkdirAll(o.profiles, 0o755); err != nil {
			return err
		}
	}
	if o.tls {
		return compareTLS(ctx, o, out)
	}
	if o.trickle {
		return compareFlush(ctx, o, out)
	}
	cfg := procs.Config{Binary: o.binary, Brokers: brokers, Kafka: true, Metrics: o.profiles != ""}
	cluster, cl, err := procs.Serve(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cl.Close(), cluster.Close()) }()
	b := &bench{options: o, cluster: cluster, out: out}
	load := append([]string{"--duration", o.time.String()}, strings.Fields(o.extra)...)
	for _, step := range []struct {
		name string
		args []string
		drop string // a topic that later steps do not need
	}{
		{"produce", append([]string{"produce", "records", "--keep"}, load...), ""},
		{"consume", []string{"consume", "records"}, "records"},
		{"latency", append([]string{"latency", "times"}, load...), ""},
	} {
		if err := b.step(ctx, step.name, step.args); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		if step.drop != "" {
			if err := cl.Admin().DeleteTopic(ctx, step.drop); err != nil {
				return err
			}
		}
	}
	return nil
}

type bench struct {
	options
	cluster *procs.Cluster
	out     io.Writer
}

// step runs one benchmark while the brokers are profiled. The profiles end with the benchmark, or after --time if that
// is earlier.
func (b *bench) step(ctx context.Context, name string, args []string) error {
	argv := slices.Concat([]string{"bench"}, args, flagsFor(b.cluster))
	if b.profiles != "" {
		argv = append(argv, "--cpuprofile", filepath.Join(b.profiles, name+"-client.prof"))
	}
	cmd := exec.CommandContext(ctx, b.binary, argv...)
	cmd.Stdout, cmd.Stderr = b.out, os.Stderr
	if b.profiles == "" {
		return cmd.Run()
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	profiled := b.profile(ctx, name)
	return errors.Join(cmd.Wait(), profiled)
}

// profile takes a profile of each broker, of as many seconds as fit into the benchmark.
func (b *bench) profile(ctx context.Context, name string) error {
	seconds := max(1, int(b.time.Seconds())-1)
	if name == "consume" {
		seconds = 2
	}
	errs := make([]error, brokers)
	var wg sync.WaitGroup
	for i := range errs {
		file := filepath.Join(b.profiles, fmt.Sprintf("%s-broker-%d.prof", name, i+1))
		wg.Go(func() { errs[i] = b.cluster.Profile(ctx, i, fmt.Sprint("profile?seconds=", seconds), file) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
