// Command benchtables measures Iceberg tables with Avro records of 1 KiB, the built-in catalog and a directory store.
// One broker converts a backlog, which shows the speed and the memory. Then a producer writes at a fixed rate to topics
// with and without a table, which shows the effect on its latency. It needs Linux.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

type options struct {
	binary                     string
	mebibytes, brokers, rounds int
	rate                       float64
	phase                      time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.IntVar(&o.mebibytes, "mib", 512, "size of the backlog in MiB; 0: measure only the latency")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds, each with and without a table; 0: measure only the backlog")
	flag.IntVar(&o.brokers, "brokers", 3, "brokers and replicas in a round")
	flag.Float64Var(&o.rate, "rate", 12.5, "the producer's rate in MB/s")
	flag.DurationVar(&o.phase, "time", 3*commitEvery, "how long each latency is measured")
	flag.Parse()
	procs.Main("benchtables", func(ctx context.Context) error {
		return procs.GuardDisk(ctx, procs.DiskReserve, func(ctx context.Context) error { return run(ctx, o) })
	})
}

func run(ctx context.Context, o options) error {
	if o.mebibytes < 0 || o.rounds < 0 || o.brokers < 1 || o.rate < 0.1 || o.phase < 2*commitEvery {
		return fmt.Errorf("-mib and -rounds must be at least 0, -brokers 1, -rate 0.1, and -time %s", 2*commitEvery)
	}
	fmt.Printf("The brokers and the producer share %d cores.\n", runtime.NumCPU())
	text := newCorpus()
	if o.mebibytes > 0 {
		if err := measureBacklog(ctx, o, text); err != nil {
			return errors.Join(fmt.Errorf("converting a backlog: %w", err), context.Cause(ctx))
		}
	}
	if o.rounds > 0 {
		if err := measureLatency(ctx, o, text); err != nil {
			return errors.Join(fmt.Errorf("measuring the latency: %w", err), context.Cause(ctx))
		}
	}
	return nil
}
