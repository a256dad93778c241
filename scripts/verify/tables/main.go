// Command tables checks Iceberg tables with Spark, PyIceberg and DuckDB.
//
// In two trials, the flights of the demo are produced as Avro in transactions. Some transactions abort, the schema
// changes, a few records cannot be decoded, and leaders and the committer are killed. The engines must then return what
// a read_committed consumer reads. The trial "built-in" uses the built-in catalog and a directory. The trial "external"
// uses SeaweedFS as the store and the catalog, loses answers to commits, and lets PyIceberg rewrite the table.
//
// Three trials use Iceberg's Java catalog. The trial "evolution" changes a table's types and partitioning. The trial
// "snapshots" checks streaming reads, conflicts, expiry and a newer format version. In the trial "cdc", tables follow
// PostgreSQL through Debezium. These five trials have three brokers each.
//
// The trials "postgres" and "mysql" generate tables, changes and connectors from seeds, on one broker. Each row must
// equal the database's, or be an error row, or have its cause in the table's warning. With KEEP=1, the file seedN.txt
// has a seed's statements, and the records of the topics whose tables differ.
//
//	make tables
//	make tables ARGS='-only cdc -changes 5000 -seed 7'
//	make tables ARGS='-only mysql -seed 7 -seeds 1'
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// limit bounds each trial.
const limit = 20 * time.Minute

type options struct {
	binary, python, weed, java, postgres, mysql, flights, only string
	changes                                                    int
	seed, seeds                                                uint64
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.StringVar(&o.python, "python", "python3", "a Python with the packages of requirements.txt")
	flag.StringVar(&o.weed, "weed", "weed", "the SeaweedFS binary")
	flag.StringVar(&o.flights, "flights", "scripts/demo/data/flights-20k.ndjson.gz", "the events")
	flag.StringVar(&o.java, "java", "", "the directory that java/setup prints")
	flag.StringVar(&o.postgres, "postgres", "", "the directory of PostgreSQL's programs; empty: ask pg_config")
	flag.StringVar(&o.mysql, "mysql", "", "the directory of MySQL's programs; empty: search PATH")
	flag.StringVar(&o.only, "only", "", "some of "+allTrials+"; empty: all trials")
	flag.IntVar(&o.changes, "changes", 100_000, "the number of inserts, updates and deletes in the trial cdc")
	flag.Uint64Var(&o.seed, "seed", 1, "the seed of those changes, and the first of the trials postgres and mysql")
	flag.Uint64Var(&o.seeds, "seeds", seedsForAllTypes, "the number of seeds in the trials postgres and mysql")
	flag.Parse()
	procs.Main("tables", func(ctx context.Context) error { return run(ctx, o) })
}

const allTrials = "built-in,external,evolution,snapshots,cdc,postgres,mysql"

// trials return a summary of what they have checked.
var trials = map[string]func(*trial, context.Context) (string, error){
	"built-in":  (*trial).withBuiltIn,
	"external":  (*trial).withExternal,
	"evolution": (*trial).withEvolution,
	"snapshots": (*trial).withSnapshots,
	"cdc":       (*trial).withDebezium,
	"postgres":  (*trial).withPostgresSeeds,
	"mysql":     (*trial).withMySQLSeeds,
}

func run(ctx context.Context, o options) (err error) {
	names := strings.Split(cmp.Or(o.only, allTrials), ",")
	for _, name := range names {
		if trials[name] == nil {
			return fmt.Errorf("-only: there is no trial %q", name)
		}
	}
	flights, err := readFlights(o.flights)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "flotilla-tables-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, removeUnlessKept(dir)) }()
	var engine *spark
	if slices.ContainsFunc(names, func(name string) bool { return name != "postgres" && name != "mysql" }) {
		engine, err = startSpark(o.java, dir)
		if err != nil {
			return err
		}
		defer engine.close()
	}
	var summaries []string
	for _, name := range names {
		fmt.Printf("The trial %s\n", name)
		t := &trial{options: o, flights: flights, began: time.Now(), dir: filepath.Join(dir, name), spark: engine}
		summary, err := t.perform(ctx, name)
		if err != nil {
			return fmt.Errorf("FAILED %s: %w", name, err)
		}
		summaries = append(summaries, fmt.Sprintf("PASSED %s: %s.", name, summary))
	}
	fmt.Println(strings.Join(summaries, "\n"))
	return nil
}

// removeUnlessKept removes a directory. Like the brokers' files, it stays if KEEP is set.
func removeUnlessKept(dir string) error {
	if os.Getenv("KEEP") != "" {
		fmt.Fprintln(os.Stderr, "files are kept in", dir)
		return nil
	}
	return os.RemoveAll(dir)
}

// perform gives a trial its directory and its time.
func (t *trial) perform(ctx context.Context, name string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the trial did not end within %s", limit))
	defer cancel()
	if err := os.Mkdir(t.dir, 0o700); err != nil {
		return "", err
	}
	return trials[name](t, ctx)
}

// withBuiltIn keeps the default partitioning, so a filter on the timestamp prunes files by their partition values.
func (t *trial) withBuiltIn(ctx context.Context) (string, error) {
	store := filepath.Join(t.dir, "objects")
	if err := os.Mkdir(store, 0o700); err != nil {
		return "", err
	}
	err := t.run(ctx, []string{"--object-store", "file://" + store}, func(ctx context.Context) error {
		t.catalog = "http://" + t.cluster.ListenerAddrs("iceberg")[0]
		return t.work(ctx, map[string]string{})
	})
	return t.summary(), err
}

// withExternal has no partitions, so a filter prunes files by the bounds of their columns.
func (t *trial) withExternal(ctx context.Context) (_ string, err error) {
	t.lake, err = startLake(ctx, t.weed, t.dir)
	if err != nil {
		return "", err
	}
	defer t.lake.close()
	t.catalog = t.lake.catalog.String()
	err = t.run(ctx, t.lake.brokerFlags(), func(ctx context.Context) error {
		return t.work(ctx, map[string]string{"iceberg.partition.by": "none"})
	})
	if err != nil {
		return "", err
	}
	return t.summary(), t.lake.proxy.checkFaults()
}
