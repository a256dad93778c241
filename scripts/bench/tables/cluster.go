package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	partitions = 6
	pollEvery  = 250 * time.Millisecond
	// patience bounds what a cluster does besides the measured work.
	patience = time.Minute
)

// cluster has brokers with a store of their own, and the schema of its events.
type cluster struct {
	*procs.Cluster
	client *client.Client
	events events
}

// withCluster calls f with a new cluster, and then deletes all of its files.
func withCluster(ctx context.Context, cfg procs.Config, corpus []byte, f func(*cluster) error) (err error) {
	store, err := os.MkdirTemp("", "benchtables")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(store)) }()
	cfg.Extra = append(cfg.Extra, "--object-store", "file://"+store)
	c := &cluster{events: events{corpus: corpus, random: rand.New(rand.NewPCG(2, 0))}}
	c.Cluster, c.client, err = procs.Serve(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.client.Close(), c.Close()) }()
	version, err := c.client.Admin().RegisterSchema(ctx,
		client.SchemaSpec{Subject: "events", Schema: client.Schema{Text: schemaText()}})
	if err == nil {
		c.events.schemaID = version.ID
		err = f(c)
	}
	if err != nil {
		return fmt.Errorf("%w\nThe log of broker 1 ends with:\n%s", err, c.LogTail(0))
	}
	return nil
}

func (c *cluster) createTopic(ctx context.Context, topic string) error {
	_, err := c.client.Admin().CreateTopic(ctx,
		client.TopicSpec{Name: topic, Partitions: partitions, ReplicationFactor: int32(len(c.Addrs()))})
	return err
}

func (c *cluster) enableTable(ctx context.Context, topic string, commitEvery time.Duration) error {
	_, err := c.client.Admin().AlterTopic(ctx, topic, map[string]string{"iceberg.mode": "schema",
		"iceberg.commit.ms": fmt.Sprint(commitEvery.Milliseconds()), "iceberg.delete.with.topic": "true"}, nil)
	return err
}

// describeTable fails if the table has stopped or has error rows, which would make its figures meaningless.
func (c *cluster) describeTable(ctx context.Context, topic string) (client.Table, error) {
	table, err := c.client.Admin().DescribeTable(ctx, topic)
	if table.State == "stopped" || table.ErrorRows > 0 {
		return table, fmt.Errorf("the table has stopped or has error rows: %+v", table)
	}
	return table, err
}

// watchTable polls a table until done returns true or fails.
func (c *cluster) watchTable(ctx context.Context, topic string, done func(client.Table) (bool, error)) error {
	for {
		table, err := c.describeTable(ctx, topic)
		if err != nil {
			return err
		}
		if ok, err := done(table); ok || err != nil {
			return err
		}
		if err := measure.Pause(ctx, pollEvery); err != nil {
			return fmt.Errorf("%w: the table is %+v", err, table)
		}
	}
}

// produce sends count events. It calls wait before the event with a number, and acknowledged from other goroutines.
func (c *cluster) produce(ctx context.Context, topic string, count int, wait, acknowledged func(number int)) error {
	p, err := c.client.NewProducer()
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for i := 0; i < count && ctx.Err() == nil; i++ {
		wait(i)
		p.ProduceAsync(ctx, &client.Record{Topic: topic, Value: c.events.next()}, func(_ *client.Record, err error) {
			if err != nil {
				fail(err)
			}
			acknowledged(i)
		})
	}
	return errors.Join(p.Close(ctx), context.Cause(ctx))
}
