package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// trial is a scenario at one size. Only the goroutine that plays it records figures.
type trial struct {
	options
	size    float64
	column  string // of the report
	row     string
	report  *report
	cluster *procs.Cluster
	client  *client.Client
	admin   *client.Admin
	// unlimited is set if the brokers have no memory limit.
	unlimited bool
	// sealedEnd is the offset up to which every partition of oldTopic can be read; 0 on other clusters.
	sealedEnd int64
	scratch   string // a directory that ends with the trial
	// These are set if the cluster is secured. clientFlags is for the command line.
	tls         *tls.Config
	clientFlags []string
}

func (t *trial) play(ctx context.Context, s scenario) (err error) {
	if s.brokers == 0 {
		return s.rows[0].run(t, ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	if t.real.pid != 0 {
		return s.rows[0].run(t, ctx)
	}
	flags := slices.Concat(s.flags, strings.Fields(t.brokerFlags))
	if !t.unlimited {
		flags = append([]string{"--memory-limit", fmt.Sprintf("%dMiB", t.limitMiB)}, flags...)
	}
	config := procs.Config{Binary: t.binary, Brokers: s.brokers, Extra: flags, Kafka: true, Metrics: true,
		Listeners: s.listeners}
	t.scratch, err = os.MkdirTemp("", "flotilla-aged-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(t.scratch)) }()
	if s.configure != nil {
		if err := s.configure(t, &config); err != nil {
			return err
		}
	}
	cluster, cl, err := procs.Serve(ctx, config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cl.Close(), cluster.Close()) }()
	t.cluster, t.client, t.admin = cluster, cl, cl.Admin()
	if s.prepare != nil {
		if err := s.prepare(t, ctx); err != nil {
			return err
		}
	}
	for _, r := range s.rows {
		t.row = r.name
		ofRow, disconnect := context.WithCancel(ctx)
		err := r.run(t, ofRow)
		disconnect()
		if err != nil {
			return fmt.Errorf("%w; the log of broker 1 ends with:\n%s", err, cluster.LogTail(0))
		}
	}
	return nil
}

// onNewCluster runs a part of the current row on the cluster that s describes. The part's name follows that of the row
// in the report, unless it is empty.
func (t *trial) onNewCluster(ctx context.Context, s scenario, part row) error {
	part.name = strings.TrimSpace(t.row + " " + part.name)
	s.rows = []row{part}
	inner := *t
	return inner.play(ctx, s)
}

// scaled returns the trial's part of a number.
func (t *trial) scaled(whole int) int { return max(int(float64(whole)*t.size), 1) }

// create makes a topic with a replica on every broker, and waits for its leaders.
func (t *trial) create(ctx context.Context, topic string, partitions int, settings map[string]string) error {
	_, err := t.admin.CreateTopic(ctx, client.TopicSpec{Name: topic, Partitions: int32(partitions),
		ReplicationFactor: int32(len(t.cluster.Addrs())), Settings: settings})
	if err != nil {
		return err
	}
	return t.awaitLeaders(ctx, topic)
}

func (t *trial) awaitLeaders(ctx context.Context, topic string) error {
	return until(ctx, func() error {
		d, err := t.admin.DescribeTopic(ctx, topic)
		for _, p := range d.Partitions {
			if p.HighWatermark < 0 {
				return fmt.Errorf("%s/%d has no leader", topic, p.Partition)
			}
		}
		return err
	})
}

// start starts the first broker, and waits until all of its replicas have caught up.
func (t *trial) start(ctx context.Context) error { return t.startBroker(ctx, 0) }

func (t *trial) startBroker(ctx context.Context, broker int) error {
	if err := t.cluster.Start(ctx, broker); err != nil {
		return err
	}
	args := []string{"health", "--ready", "--wait", t.timeout.String(), "--brokers", t.cluster.Addrs()[broker]}
	out, err := exec.CommandContext(ctx, t.binary, append(args, t.clientFlags...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// killAll ends all brokers at the same moment, with SIGKILL.
func (t *trial) killAll() (err error) {
	for i := range t.cluster.Addrs() {
		err = errors.Join(err, t.cluster.Signal(i, syscall.SIGKILL))
	}
	for i := range t.cluster.Addrs() {
		t.cluster.Kill(i)
	}
	return err
}

// sendRecords produces records with the Go client's defaults, and waits for all answers. Other goroutines call
// acknowledged, which may be nil.
func (t *trial) sendRecords(
	ctx context.Context, count int, next func(i int) *client.Record, acknowledged func(i int),
) error {
	p, err := t.client.NewProducer()
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for i := 0; i < count && ctx.Err() == nil; i++ {
		p.ProduceAsync(ctx, next(i), func(_ *client.Record, err error) {
			if err != nil {
				fail(err)
			} else if acknowledged != nil {
				acknowledged(i)
			}
		})
	}
	return errors.Join(p.Close(ctx), context.Cause(ctx))
}

// poll calls done until it returns true or an error.
func poll(ctx context.Context, interval time.Duration, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if err := measure.Pause(ctx, interval); err != nil {
			return err
		}
	}
}

// until repeats an attempt until it succeeds.
func until(ctx context.Context, attempt func() error) error {
	for {
		err := attempt()
		if err == nil {
			return nil
		}
		if ended := measure.Pause(ctx, 250*time.Millisecond); ended != nil {
			return errors.Join(ended, err)
		}
	}
}

// each calls do for the numbers below n, for some at a time, and begins no call after an error.
func each(n, atOnce int, do func(i int) error) error {
	calls, failed := errgroup.WithContext(context.Background())
	calls.SetLimit(atOnce)
	for i := 0; i < n && failed.Err() == nil; i++ {
		calls.Go(func() error { return do(i) })
	}
	return calls.Wait()
}
