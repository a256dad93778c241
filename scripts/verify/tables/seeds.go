package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/verify/tables/internal/seeded"
)

const (
	seedsInFlight = 8
	// seedsForAllTypes is the number of seeds from which a run must cover every type.
	seedsForAllTypes = 50
)

// survey is the trial in which generated tables follow a database. All seeds share the servers.
type survey struct {
	*trial
	dialect *seeded.Dialect
	source  source
	worker  *debezium
	reader  *reader
	tally   *seeded.Tally
	// backups lets one seed at a time take a backup and restore from it.
	backups sync.Mutex
}

func (t *trial) withPostgresSeeds(ctx context.Context) (_ string, err error) {
	db, err := startDatabase(ctx, t.postgres)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, db.close()) }()
	return t.withSeeds(ctx, seeded.PostgreSQL, db)
}

func (t *trial) withMySQLSeeds(ctx context.Context) (string, error) {
	db, err := startMySQL(ctx, t.mysql, t.dir)
	if err != nil {
		return "", err
	}
	defer db.close()
	return t.withSeeds(ctx, seeded.MySQL, db)
}

func (t *trial) withSeeds(ctx context.Context, dialect *seeded.Dialect, db source) (string, error) {
	if err := db.execute(ctx, dialect.Prelude); err != nil {
		return "", err
	}
	store := filepath.Join(t.dir, "objects")
	if err := os.Mkdir(store, 0o700); err != nil {
		return "", err
	}
	s := &survey{trial: t, dialect: dialect, source: db, tally: seeded.NewTally(dialect)}
	err := t.runOn(ctx, 1, []string{"--object-store", "file://" + store, "--iceberg-cores", "2"}, s.serve)
	return fmt.Sprintf("%d seeds, %s", t.seeds, s.tally), err
}

func (s *survey) serve(ctx context.Context) (err error) {
	s.catalog = "http://" + s.cluster.ListenerAddrs("iceberg")[0]
	s.reader, err = s.startReader(ctx)
	if err != nil {
		return err
	}
	defer s.reader.close()
	s.worker, err = s.startWorker("ConnectStandalone")
	if err != nil {
		return err
	}
	defer s.worker.close()
	err = s.worker.await(ctx, func() error { return call(ctx, http.MethodGet, s.worker.url+"/health", nil, nil) })
	if err != nil {
		return err
	}
	// Otherwise the registry would keep most altered columns from reaching a table.
	anyChange := client.SchemaConfigChange{Set: client.SchemaConfig{Compatibility: "NONE"}}
	err = eventually(ctx, func() error { return s.client.Admin().AlterSchemaConfig(ctx, "", anyChange) })
	if err != nil {
		return err
	}
	return s.runSeeds(ctx)
}

// runSeeds goes on after a seed has failed, so that one run shows all differences.
func (s *survey) runSeeds(ctx context.Context) error {
	failures := make([]error, s.seeds)
	var group errgroup.Group
	group.SetLimit(seedsInFlight)
	for i := range s.seeds {
		group.Go(func() error {
			plan := seeded.NewPlan(s.dialect, s.seed+i)
			failures[i] = s.runSeed(ctx, plan)
			if failures[i] != nil {
				s.tell("%s has FAILED (%s):\n%v", plan.Name, plan, failures[i])
			} else {
				s.tell("%s has passed.", plan.Name)
			}
			return nil
		})
	}
	_ = group.Wait() // the errors are in failures
	fmt.Print(s.tally.Details())
	var failed []uint64
	for i, err := range failures {
		if err != nil {
			failed = append(failed, s.seed+uint64(i))
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("%d seeds have failed, %v: %s", len(failed), failed, s.tally)
	}
	if !s.tally.Conclusive() || s.seeds >= seedsForAllTypes && !s.tally.Complete() {
		return fmt.Errorf("too few rows or types are equal: %s", s.tally)
	}
	return nil
}
