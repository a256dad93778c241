package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	topic      = "flights"
	brokers    = 3
	partitions = 6
	// batches is the number of committed transactions. batchPause spreads them over many of the table's commits.
	batches    = 100
	batchPause = 250 * time.Millisecond
	// patience bounds each wait for the cluster.
	patience   = 3 * time.Minute
	retryPause = 200 * time.Millisecond
)

// trial is one cluster with its tables.
type trial struct {
	options
	flights []flight
	began   time.Time
	dir     string
	lake    *lake // nil without SeaweedFS
	spark   *spark
	// catalog is the URL at which the engines find the tables.
	catalog string

	cluster *procs.Cluster
	client  *client.Client
	// schemas are those that have been registered, oldest first.
	schemas []registered
	// down is the index of the broker that was killed last.
	down      int
	rewriting errgroup.Group

	// committed and aborted count records.
	committed, aborted, rows, errorRows int
	kills, committerKills               int
}

func (t *trial) tell(format string, args ...any) {
	fmt.Printf("%5.1f s  %s\n", time.Since(t.began).Seconds(), fmt.Sprintf(format, args...))
}

func (t *trial) summary() string {
	text := fmt.Sprintf("%d rows (%d with errors), %d aborted records, %d kills (%d of the committer)",
		t.rows, t.errorRows, t.aborted, t.kills, t.committerKills)
	if t.lake != nil {
		text += ", " + t.lake.proxy.summary()
	}
	return text
}

func (t *trial) run(ctx context.Context, flags []string, work func(context.Context) error) error {
	return t.runOn(ctx, brokers, flags, work)
}

func (t *trial) runOn(ctx context.Context, brokers int, flags []string, work func(context.Context) error) (err error) {
	t.cluster, t.client, err = procs.Serve(ctx, procs.Config{Binary: t.binary, Brokers: brokers,
		Kafka: true, Listeners: []string{"iceberg", "registry"}, Extra: append(flags, "--fast-gossip")})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.client.Close(), t.cluster.Close()) }()
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		_ = t.rewriting.Wait() // awaitRewrite has returned its error, unless an earlier one has ended the trial
	}()
	if err := work(ctx); err != nil {
		return fmt.Errorf("%w%s", errors.Join(err, context.Cause(ctx)), t.logs())
	}
	return nil
}

// createTable creates a topic whose table has the mode schema and commits every second.
func (t *trial) createTable(ctx context.Context, topic string, settings map[string]string) error {
	settings["iceberg.mode"], settings["iceberg.commit.ms"] = "schema", "1000"
	_, err := t.client.Admin().CreateTopic(ctx,
		client.TopicSpec{Name: topic, Partitions: partitions, ReplicationFactor: brokers, Settings: settings})
	return err
}

func (t *trial) work(ctx context.Context, settings map[string]string) error {
	settings["retention.ms"] = "-1" // the flights are of 2001
	if err := t.createTable(ctx, topic, settings); err != nil {
		return err
	}
	if err := t.registerNextSchema(ctx); err != nil {
		return err
	}
	if err := t.produce(ctx); err != nil {
		return fmt.Errorf("producing: %w", err)
	}
	rows, err := t.consume(ctx)
	if err != nil {
		return fmt.Errorf("consuming: %w", err)
	}
	t.tell("A read_committed consumer has read %d records.", t.rows)
	if t.rows < t.committed || t.aborted == 0 || t.errorRows == 0 {
		return fmt.Errorf("the trial needs all %d committed records, and aborted and undecodable ones: %s", t.committed,
			t.summary())
	}
	if err := t.awaitRows(ctx, topic, t.rows); err != nil {
		return err
	}
	return t.check(ctx, rows)
}

// disturb is called while the transaction of a batch is open.
func (t *trial) disturb(ctx context.Context, batch int) error {
	switch batch {
	case 15, 78:
		return t.kill(ctx, topic, true)
	case 35:
		return t.kill(ctx, topic, false)
	case 25, 45, 88:
		t.tell("Starting broker %d again.", t.down+1)
		return t.cluster.Start(ctx, t.down)
	}
	return nil
}

// prepare is called before the transactions of a batch begin.
func (t *trial) prepare(ctx context.Context, batch int) error {
	switch {
	case batch == 5: // so that the first kill meets a committer at work
		return t.awaitTable(ctx, topic, func(table client.Table) bool { return table.Rows > 0 })
	case batch == 32:
		return t.registerNextSchema(ctx)
	case batch == 50 && t.lake != nil:
		return t.startRewrite(ctx)
	case batch == 68:
		return t.awaitRewrite()
	}
	return nil
}

// kill ends the committer, which leads partition 0, or else another leader if there is one.
func (t *trial) kill(ctx context.Context, topic string, committer bool) error {
	var leaders []int32
	err := eventually(ctx, func() error {
		d, err := t.client.Admin().DescribeTopic(ctx, topic)
		leaders = nil
		for _, p := range d.Partitions {
			if p.Leader < 0 {
				return fmt.Errorf("partition %d has no leader", p.Partition)
			}
			leaders = append(leaders, p.Leader)
		}
		return err
	})
	if err != nil {
		return err
	}
	victim, role := leaders[0], "the committer"
	for _, leader := range leaders {
		if !committer && leader != leaders[0] {
			victim, role = leader, "a leader"
		}
	}
	t.tell("Killing broker %d, %s, with SIGKILL.", victim, role)
	t.down = int(victim) - 1
	t.cluster.Kill(t.down)
	t.kills++
	if victim == leaders[0] {
		t.committerKills++
	}
	return nil
}

// awaitRows waits until a table has caught up, with at least a number of rows.
func (t *trial) awaitRows(ctx context.Context, topic string, rows int) error {
	return t.awaitTable(ctx, topic, func(table client.Table) bool {
		return table.Lag == 0 && table.Rows >= int64(rows)
	})
}

// awaitTable fails at once if the table has stopped.
func (t *trial) awaitTable(ctx context.Context, topic string, done func(client.Table) bool) error {
	var table client.Table
	err := eventually(ctx, func() (err error) {
		table, err = t.client.Admin().DescribeTable(ctx, topic)
		if err == nil && table.State != "stopped" && !done(table) {
			return fmt.Errorf("the table has not caught up: %+v", table)
		}
		return err
	})
	if table.State == "stopped" {
		return fmt.Errorf("the table has stopped: %s", table.Reason)
	}
	return err
}

// eventually repeats f until it succeeds, and returns its last error when patience runs out.
func eventually(ctx context.Context, f func() error) error {
	for deadline := time.Now().Add(patience); ; {
		err := f()
		if err == nil || time.Now().After(deadline) || measure.Pause(ctx, retryPause) != nil {
			return err
		}
	}
}

func (t *trial) logs() string {
	var text strings.Builder
	for i := range t.cluster.Addrs() {
		fmt.Fprintf(&text, "\nThe log of broker %d ends with:\n%s", i+1, t.cluster.LogTail(i))
	}
	return text.String()
}
