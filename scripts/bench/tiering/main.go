// Command benchtiering measures tiered storage and backups with three brokers and SeaweedFS on one machine. Each round
// runs a new cluster without tiering and one with it, and with -older a third that has tiering and another binary. The
// store keeps the objects of all rounds.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/s3test"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

type options struct {
	binary, weed, flags string
	older, profiles     string
	mebibytes, rounds   int
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.StringVar(&o.older, "older", "", "another flotilla binary, which each round also measures with tiering")
	flag.StringVar(&o.profiles, "profiles", "",
		"directory for CPU profiles of the brokers and the client during the first round's reads; empty: none are taken")
	flag.StringVar(&o.weed, "weed", "weed", "the SeaweedFS binary")
	flag.StringVar(&o.flags, "broker-flags", "", "more flags for the brokers, separated by spaces")
	flag.IntVar(&o.mebibytes, "mib", 512, "size of the topic in MiB; the disk needs 3 + rounds times as much, "+
		"and with -older 3 + 2 * rounds")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds; only the first replaces replicas and takes backups")
	flag.Parse()
	procs.Main("benchtiering", func(ctx context.Context) error { return run(ctx, o) })
}

func run(ctx context.Context, o options) error {
	if o.mebibytes < 16 || o.rounds < 1 {
		return errors.New("-mib must be at least 16, and -rounds at least 1")
	}
	binaries := []string{baseline: o.binary, tiered: o.binary}
	if o.older != "" {
		binaries = append(binaries, o.older)
	}
	trials := len(binaries) * o.rounds
	ctx, cancel := context.WithTimeout(ctx, time.Duration(trials*max(o.mebibytes, 256))*time.Second/4)
	defer cancel()
	dir, err := os.MkdirTemp("", "benchtiering")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	store, err := s3test.Start(ctx, o.weed, dir)
	if err != nil {
		return err
	}
	defer store.Close()
	results := &results{samples: map[string]*[columns][]float64{}, hasOlder: o.older != ""}
	defer results.print()
	for i := range trials {
		t := trial{store: store, results: results, bytes: int64(o.mebibytes) << 20, column: i % len(binaries),
			prefix: fmt.Sprint("trial-", i)}
		first := i < len(binaries)
		if first {
			t.profiles = o.profiles
		}
		flags := slices.Concat(store.BrokerFlags(store.Endpoint, t.prefix), strings.Fields(o.flags))
		cfg := procs.Config{Binary: binaries[t.column], Brokers: brokers, Extra: flags, Metrics: t.profiles != ""}
		if err := t.run(ctx, cfg, first); err != nil {
			return err
		}
	}
	return nil
}

// The columns of results.
const (
	baseline = iota
	tiered
	older
	columns
)

var columnNames = [columns]string{baseline: "baseline", tiered: "tiered", older: "older"}

type results struct {
	rows     []string
	samples  map[string]*[columns][]float64
	hasOlder bool
}

func (r *results) add(row string, column int, value float64) {
	if r.samples[row] == nil {
		r.rows, r.samples[row] = append(r.rows, row), new([columns][]float64)
	}
	r.samples[row][column] = append(r.samples[row][column], value)
}

// print writes a table. Both ratios are to the baseline.
func (r *results) print() {
	heads := []string{"Median (range)", "Baseline", "Tiered", "Ratio"}
	if r.hasOlder {
		heads = append(heads, "Older, tiered", "Ratio")
	}
	fmt.Printf("| %s |\n%s|\n", strings.Join(heads, " | "), strings.Repeat("|---", len(heads)))
	for _, row := range r.rows {
		base, cell := summarize(r.samples[row][baseline])
		cells := []string{row, cell}
		for _, samples := range r.samples[row][tiered:] {
			median, cell := summarize(samples)
			ratio := "-"
			if base > 0 && median > 0 {
				ratio = fmt.Sprintf("%.2f", median/base)
			}
			cells = append(cells, cell, ratio)
		}
		fmt.Printf("| %s |\n", strings.Join(cells[:len(heads)], " | "))
	}
}

func summarize(samples []float64) (median float64, cell string) {
	if len(samples) == 0 {
		return 0, "-"
	}
	slices.Sort(samples)
	median = samples[len(samples)/2]
	return median, fmt.Sprintf("%.1f (%.1f to %.1f)", median, samples[0], samples[len(samples)-1])
}
