// Command tables checks that a topic's Iceberg table has exactly the committed records, with PyIceberg and DuckDB.
//
// The flights of the demo go to three brokers as Avro in transactions. Some transactions abort, the schema changes, a
// few records cannot be decoded, and leaders and the committer are killed. Both engines must then return what a
// read_committed consumer reads. The first trial uses the built-in catalog and a directory. The second uses SeaweedFS
// as the store and the catalog, loses answers to commits, and lets PyIceberg rewrite the table.
//
//	make tables
//	make tables ARGS='-only external'
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// limit bounds each trial.
const limit = 5 * time.Minute

type options struct{ binary, python, weed, flights, only string }

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.StringVar(&o.python, "python", "python3", "a Python with the packages of requirements.txt")
	flag.StringVar(&o.weed, "weed", "weed", "the SeaweedFS binary")
	flag.StringVar(&o.flights, "flights", "scripts/demo/data/flights-20k.ndjson.gz", "the events")
	flag.StringVar(&o.only, "only", "", "built-in or external; empty: both catalogs")
	flag.Parse()
	procs.Main("tables", func(ctx context.Context) error { return run(ctx, o) })
}

func run(ctx context.Context, o options) error {
	flights, err := readFlights(o.flights)
	if err != nil {
		return err
	}
	var summaries []string
	for _, catalog := range []struct {
		name string
		run  func(*trial, context.Context) error
	}{{"built-in", (*trial).withBuiltIn}, {"external", (*trial).withExternal}} {
		if o.only != "" && o.only != catalog.name {
			continue
		}
		fmt.Printf("The %s catalog\n", catalog.name)
		t := &trial{options: o, flights: flights, began: time.Now()}
		if err := t.inDirectory(ctx, catalog.run); err != nil {
			return fmt.Errorf("FAILED with the %s catalog: %w", catalog.name, err)
		}
		summaries = append(summaries, fmt.Sprintf("PASSED with the %s catalog: %s.", catalog.name, t.summary()))
	}
	if len(summaries) == 0 {
		return errors.New("-only must be built-in or external")
	}
	for _, summary := range summaries {
		fmt.Println(summary)
	}
	return nil
}

// inDirectory gives a trial its directory and its time. Like the brokers' files, the directory stays if KEEP is set.
func (t *trial) inDirectory(ctx context.Context, run func(*trial, context.Context) error) (err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the trial did not end within %s", limit))
	defer cancel()
	t.dir, err = os.MkdirTemp("", "flotilla-tables-")
	if err != nil {
		return err
	}
	err = run(t, ctx)
	if os.Getenv("KEEP") != "" {
		fmt.Fprintln(os.Stderr, "files are kept in", t.dir)
		return err
	}
	return errors.Join(err, os.RemoveAll(t.dir))
}

// withBuiltIn keeps the default partitioning, so a filter on the timestamp prunes files by their partition values.
func (t *trial) withBuiltIn(ctx context.Context) error {
	store := filepath.Join(t.dir, "objects")
	if err := os.Mkdir(store, 0o700); err != nil {
		return err
	}
	return t.run(ctx, []string{"--object-store", "file://" + store}, map[string]string{})
}

// withExternal has no partitions, so a filter prunes files by the bounds of their columns.
func (t *trial) withExternal(ctx context.Context) (err error) {
	t.lake, err = startLake(ctx, t.weed, t.dir)
	if err != nil {
		return err
	}
	defer t.lake.close()
	if err := t.run(ctx, t.lake.brokerFlags(), map[string]string{"iceberg.partition.by": "none"}); err != nil {
		return err
	}
	if p := t.lake.proxy; p.lost.Load() == 0 || p.refused.Load() == 0 {
		return fmt.Errorf("the trial needs a lost answer and a refused commit: %s", t.summary())
	}
	return nil
}
