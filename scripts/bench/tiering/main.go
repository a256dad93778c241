// Command benchtiering measures tiered storage and backups with three brokers and SeaweedFS on one machine. Each round
// runs a new cluster without tiering and one with it. The store keeps the objects of all rounds.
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
	mebibytes, rounds   int
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.StringVar(&o.weed, "weed", "weed", "the SeaweedFS binary")
	flag.StringVar(&o.flags, "broker-flags", "", "more flags for the brokers, separated by spaces")
	flag.IntVar(&o.mebibytes, "mib", 512, "size of the topic in MiB; the disk needs 3 + rounds times as much")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds; only the first replaces replicas and takes backups")
	flag.Parse()
	procs.Main("benchtiering", func(ctx context.Context) error { return run(ctx, o) })
}

func run(ctx context.Context, o options) error {
	if o.mebibytes < 16 || o.rounds < 1 {
		return errors.New("-mib must be at least 16, and -rounds at least 1")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(o.rounds*max(o.mebibytes, 256))*time.Second/2)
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
	results := &results{samples: map[string]*[2][]float64{}}
	defer results.print()
	for i := range 2 * o.rounds {
		t := trial{store: store, results: results, bytes: int64(o.mebibytes) << 20, column: i % 2,
			prefix: fmt.Sprint("trial-", i)}
		flags := slices.Concat(store.BrokerFlags(store.Endpoint, t.prefix), strings.Fields(o.flags))
		if err := t.run(ctx, procs.Config{Binary: o.binary, Brokers: brokers, Extra: flags}, i < 2); err != nil {
			return err
		}
	}
	return nil
}

// The columns of results.
const (
	baseline = iota
	tiered
)

type results struct {
	rows    []string
	samples map[string]*[2][]float64
}

func (r *results) add(row string, column int, value float64) {
	if r.samples[row] == nil {
		r.rows, r.samples[row] = append(r.rows, row), new([2][]float64)
	}
	r.samples[row][column] = append(r.samples[row][column], value)
}

func (r *results) print() {
	fmt.Println("| Median (range) | Baseline | Tiered | Ratio |\n|---|---|---|---|")
	for _, row := range r.rows {
		cells, medians := [3]string{"-", "-", "-"}, [2]float64{}
		for i, s := range r.samples[row] {
			if slices.Sort(s); len(s) > 0 {
				medians[i] = s[len(s)/2]
				cells[i] = fmt.Sprintf("%.1f (%.1f to %.1f)", medians[i], s[0], s[len(s)-1])
			}
		}
		if medians[baseline] > 0 && medians[tiered] > 0 {
			cells[2] = fmt.Sprintf("%.2f", medians[tiered]/medians[baseline])
		}
		fmt.Printf("| %s | %s |\n", row, strings.Join(cells[:], " | "))
	}
}
