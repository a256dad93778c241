package main

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const backlogTopic = "backlog"

// sample is the broker at one moment.
type sample struct {
	procs.Usage
	at   time.Time
	heap float64
}

// measureBacklog gives a table to a topic that already has its records. The broker does nothing else meanwhile, so all
// of its CPU time counts.
func measureBacklog(ctx context.Context, o options, corpus []byte) error {
	ctx, cancel := context.WithTimeout(ctx, patience+time.Duration(o.mebibytes)*time.Second/4)
	defer cancel()
	cfg := procs.Config{Binary: o.binary, Brokers: 1, Metrics: true, Extra: []string{"--iceberg-cores", "1"}}
	return withCluster(ctx, cfg, corpus, func(c *cluster) error {
		count := o.mebibytes << 20 / recordBytes
		if err := c.fill(ctx, count); err != nil {
			return err
		}
		samples, table, err := c.convert(ctx, count)
		if err == nil {
			printBacklog(samples, table)
		}
		return err
	})
}

// fill restarts the broker at its end, so that the memory of producing does not count.
func (c *cluster) fill(ctx context.Context, count int) error {
	if err := c.createTopic(ctx, backlogTopic); err != nil {
		return err
	}
	if err := c.produce(ctx, backlogTopic, count, func(int) {}, func(int) {}); err != nil {
		return err
	}
	if err := c.Stop(0, patience); err != nil {
		return err
	}
	if err := c.Start(ctx, 0); err != nil {
		return err
	}
	_, err := c.client.Admin().DescribeTopic(ctx, backlogTopic) // the client connects again
	return err
}

// convert returns at least two samples, of which the first is from before the table.
func (c *cluster) convert(ctx context.Context, count int) (samples []sample, last client.Table, _ error) {
	takeSample := func() error {
		metrics, err := c.Metrics(ctx, 0)
		if err != nil {
			return err
		}
		usage, err := c.Usage(0)
		samples = append(samples, sample{usage, time.Now(), metrics["go_memstats_heap_inuse_bytes"]})
		return err
	}
	if err := takeSample(); err != nil {
		return nil, last, err
	}
	if err := c.enableTable(ctx, backlogTopic, time.Second); err != nil {
		return nil, last, err
	}
	err := c.watchTable(ctx, backlogTopic, func(table client.Table) (bool, error) {
		last = table
		return table.Rows >= int64(count), takeSample()
	})
	if err == nil && last.Rows != int64(count) {
		err = fmt.Errorf("the table has %d rows for %d records", last.Rows, count)
	}
	return samples, last, err
}

func printBacklog(samples []sample, table client.Table) {
	first, last, megabytes := samples[0], samples[len(samples)-1], float64(table.Rows)*recordBytes/1e6
	fmt.Printf("\nOne broker with --iceberg-cores 1 has converted %.0f MB into %d files of %.0f MB in all.\n\n",
		megabytes, table.Files, float64(table.Bytes)/1e6)
	fmt.Printf("| Conversion | MB/s |\n|---|---|\n")
	fmt.Printf("| For each core of the broker's CPU time | %.1f |\n", megabytes/(last.CPU-first.CPU).Seconds())
	fmt.Printf("| By the clock | %.1f |\n", megabytes/last.at.Sub(first.at).Seconds())

	fmt.Printf("\n| Peak memory, MB | Resident | Heap in use |\n|---|---|---|\n")
	during := samples[1:]
	third := (len(during) + 2) / 3
	printPeak("Before the table", samples[:1])
	printPeak("First third of the conversion", during[:third])
	printPeak("Last third", during[len(during)-third:])
}

func printPeak(when string, samples []sample) {
	var resident, heap float64
	for _, s := range samples {
		resident, heap = max(resident, float64(s.RSS)), max(heap, s.heap)
	}
	fmt.Printf("| %s | %.0f | %.0f |\n", when, resident/1e6, heap/1e6)
}
