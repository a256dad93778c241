package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/scripts/internal/volume"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	brokers = 3
	// patience is how long any step may go without progress.
	patience = 3 * time.Minute
)

// cluster is three brokers, each on its own volume.
type cluster struct {
	*procs.Cluster
	fileSystem string
	volumes    []*volume.Volume
	startTook  time.Duration // the last complete start
}

// withCluster calls test with a new running cluster, and a workload that has not started. The seed and the variant
// decide its random choices.
func (o options) withCluster(
	ctx context.Context, fileSystem string, variant int, test func(context.Context, *cluster, *workload) error,
) (err error) {
	processes, err := procs.NewCluster(procs.Config{Binary: o.binaryBefore(1), Brokers: brokers, Metrics: true,
		Extra: []string{"--offsets-partitions", "4", "--min-session-timeout", sessionTimeout.String()},
		Wrap:  o.holdLevel})
	if err != nil {
		return err
	}
	c := &cluster{Cluster: processes, fileSystem: fileSystem}
	defer func() {
		if err != nil && o.keep != "" {
			err = errors.Join(err, c.keepLogs(filepath.Join(o.keep, fmt.Sprint(fileSystem, "-", variant))))
		}
		err = errors.Join(err, c.close())
	}()
	for i := range brokers {
		v, err := volume.New(c.Dir(i), fileSystem)
		if err != nil {
			return err
		}
		c.volumes = append(c.volumes, v)
	}
	if err := c.start(ctx); err != nil {
		return err
	}
	c.limit(volume.GP3)
	w, err := newWorkload(ctx, c.Addrs(), rand.New(rand.NewPCG(o.seed, uint64(variant))))
	if err != nil {
		return err
	}
	defer w.close()
	return test(ctx, c, w)
}

// holdLevel leaves the last broker on the earlier binary, because a higher feature level would forbid a rollback.
func (o options) holdLevel(broker int, argv []string) []string {
	if o.from != "" && broker == brokers-1 {
		return append([]string{o.from}, argv[1:]...)
	}
	return argv
}

func (c *cluster) limit(l volume.Limits) {
	for _, v := range c.volumes {
		v.Limit(l)
	}
}

func (c *cluster) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	began := time.Now()
	err := c.StartAll(ctx)
	c.startTook = time.Since(began)
	return err
}

// startPartly starts the brokers, and returns after a share of the time that the last start took. The next cut reports
// a broker that fails.
func (c *cluster) startPartly(ctx context.Context, share float64) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(share*float64(c.startTook)))
	defer cancel()
	_ = c.StartAll(ctx)
}

// cut cuts the power of all volumes, kills the brokers, and mounts what the volumes hold.
func (c *cluster) cut() error {
	for i := range brokers {
		if !c.Running(i) {
			return fmt.Errorf("broker %d could not be started", i+1)
		}
		select {
		case <-c.Ended(i):
			return fmt.Errorf("broker %d ended by itself; its log ends with:\n%s", i+1, c.LogTail(i))
		default:
		}
	}
	for _, v := range c.volumes {
		v.Cut()
	}
	c.limit(volume.Limits{}) // the file system's own recovery is not under test
	defer c.limit(volume.GP3)
	var g errgroup.Group
	for i, v := range c.volumes {
		g.Go(func() error {
			c.Kill(i)
			return v.Remount()
		})
	}
	return g.Wait()
}

// intact fails if a broker has found corruption since its start. Clients would not notice that, because the broker
// repairs its replica from the others.
func (c *cluster) intact(ctx context.Context) error {
	for _, name := range []string{"flotilla_damaged_replicas", "flotilla_replica_quarantines_total"} {
		n, err := c.Sum(ctx, name)
		if err != nil {
			return err
		}
		if n > 0 {
			return fmt.Errorf("a cut corrupted replicas: %s is %.0f", name, n)
		}
	}
	return nil
}

func (c *cluster) keepLogs(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for i := range brokers {
		data, err := os.ReadFile(c.LogFile(i))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(c.LogFile(i))), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) close() error {
	var errs []error
	for i, v := range c.volumes {
		c.Kill(i)
		errs = append(errs, v.Close())
	}
	return errors.Join(append(errs, c.Close())...)
}
