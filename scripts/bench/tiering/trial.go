package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/flotilla-log/flotilla/broker/brokertest/s3test"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	brokers     = 3
	topic       = "history"
	recordBytes = 1024
	segments    = 32
	readRow     = "Cold read, MB/s (baseline: plain download)"
	costRow     = "All CPU for a cold read, s/GB (baseline: plain download)"
	storeRow    = "Store CPU for a cold read, s/GB (baseline: plain download)"
	// ceilingRow is the speed at which the store and the client alone would keep all cores busy.
	ceilingRow = "Ceiling of a cold read if brokers took no CPU, MB/s (baseline: plain download)"
)

// trial is one cluster, with one partition of three replicas.
type trial struct {
	store    *s3test.Server
	prefix   string
	bytes    int64
	column   int
	profiles string // a directory, or empty
	results  *results
	cluster  *procs.Cluster
	client   *client.Client
}

func (t *trial) add(row string, value float64) { t.results.add(row, t.column, value) }

func rate(bytes int64, d time.Duration) float64 { return float64(bytes) / 1e6 / d.Seconds() }

func (t *trial) run(ctx context.Context, cfg procs.Config, first bool) (err error) {
	if t.cluster, t.client, err = procs.Serve(ctx, cfg); err != nil {
		return err
	}
	defer t.cluster.Close()
	defer t.client.Close()
	for _, step := range []struct {
		name   string
		wanted bool
		run    func(context.Context) error
	}{
		{"creating the topic", true, t.create},
		{"producing", true, t.produce},
		{"downloading", t.column != baseline, t.download},
		{"reading", true, t.profiledRead},
		{"replacing a replica", first && t.column != older, t.replace},
		{"taking backups", first && t.column == tiered, t.backUp},
	} {
		if !step.wanted {
			continue
		}
		if err := step.run(ctx); err != nil {
			return fmt.Errorf("%s: %w\n%s", step.name, err, t.cluster.LogTail(0))
		}
	}
	return nil
}

func (t *trial) create(ctx context.Context) error {
	settings := map[string]string{"segment.bytes": fmt.Sprint(t.bytes / segments)}
	if t.column != baseline { // whole segments are evicted, which leaves about a tenth
		settings["remote.storage.enable"], settings["local.retention.bytes"] = "true", fmt.Sprint(t.bytes/12)
	}
	_, err := t.client.Admin().CreateTopic(ctx, client.TopicSpec{Name: topic, Partitions: 1, Settings: settings})
	return err
}

func poll(ctx context.Context, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// usage returns the total of the brokers, and the store's CPU time. Both are zero on systems without /proc.
func (t *trial) usage() (total procs.Usage, storeCPU time.Duration) {
	for i := range brokers {
		u, _ := t.cluster.Usage(i)
		total.CPU, total.RSS = total.CPU+u.CPU, total.RSS+u.RSS
	}
	u, _ := procs.UsageOf(t.store.PID())
	return total, u.CPU
}

// clientCPU returns the CPU time of this process, or zero on systems without /proc.
func clientCPU() time.Duration {
	u, _ := procs.UsageOf(os.Getpid())
	return u.CPU
}

func (t *trial) sizes(ctx context.Context) (client.TierSizes, error) {
	s, err := t.client.Admin().DescribeTopicStorage(ctx, topic)
	return s.Partitions[0], err
}

// send produces random values, because SeaweedFS compresses what it can.
func (t *trial) send(ctx context.Context) error {
	p, err := t.client.NewProducer()
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	values := make([]byte, 4<<20)
	_, _ = rand.Read(values)
	for sent := int64(0); sent < t.bytes; sent += recordBytes {
		r := &client.Record{Topic: topic, Value: values[sent%int64(len(values)):][:recordBytes]}
		p.ProduceAsync(ctx, r, func(_ *client.Record, err error) {
			if err != nil {
				fail(err)
			}
		})
	}
	return errors.Join(p.Close(ctx), context.Cause(ctx))
}

// produce also reports the CPU time until all is uploaded, since uploads that lag behind flatter the throughput.
func (t *trial) produce(ctx context.Context) error {
	before, storeBefore := t.usage()
	began := time.Now()
	if err := t.send(ctx); err != nil {
		return err
	}
	took := time.Since(began)
	_, storeAfter := t.usage()
	t.add("Produce, MB/s", rate(t.bytes, took))
	t.add("Produce, less the store's CPU time per core, MB/s",
		rate(t.bytes, took-(storeAfter-storeBefore)/time.Duration(runtime.NumCPU())))
	if t.column != baseline {
		if err := t.awaitEviction(ctx); err != nil {
			return err
		}
	}
	after, _ := t.usage()
	t.add("Broker CPU including uploads, s/GB", 1000/rate(t.bytes, after.CPU-before.CPU))
	t.add("Memory of three brokers after producing, MB", float64(after.RSS)/1e6)
	return nil
}

func (t *trial) awaitEviction(ctx context.Context) error {
	s, err := t.sizes(ctx)
	if err != nil {
		return err
	}
	t.add("Uploaded when producing ends, %", 100*float64(s.RemoteBytes)/float64(t.bytes))
	err = poll(ctx, func() (bool, error) {
		s, err = t.sizes(ctx)
		return s.RemoteBytes > 0 && s.BacklogBytes == 0 && s.LocalBytes < t.bytes/7, err
	})
	t.add("Local after eviction, %", 100*float64(s.LocalBytes)/float64(t.bytes))
	return err
}

// download reads the objects one after another. It does so twice, so that it meets the same warm store as read.
func (t *trial) download(ctx context.Context) error {
	var speed, cost, storeCost float64
	for range 2 {
		_, storeBefore := t.usage()
		clientBefore := clientCPU()
		began, total := time.Now(), int64(0)
		opts := minio.ListObjectsOptions{Prefix: t.prefix + "/", Recursive: true}
		for o := range t.store.Client.ListObjectsIter(ctx, s3test.Bucket, opts) {
			body, _, _, err := t.store.Client.GetObject(ctx, s3test.Bucket, o.Key, minio.GetObjectOptions{})
			if err != nil {
				return errors.Join(o.Err, err)
			}
			n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, make([]byte, 256<<10))
			if err := errors.Join(err, body.Close()); err != nil {
				return err
			}
			total += n
		}
		speed = rate(total, time.Since(began))
		_, storeAfter := t.usage()
		cost = 1000 / rate(total, storeAfter-storeBefore+clientCPU()-clientBefore)
		storeCost = 1000 / rate(total, storeAfter-storeBefore)
	}
	t.results.add(costRow, baseline, cost)
	t.results.add(readRow, baseline, speed)
	t.results.add(storeRow, baseline, storeCost)
	t.results.add(ceilingRow, baseline, speed)
	return nil
}

// read consumes the first four fifths, which a tiered topic has only in the store.
func (t *trial) read(ctx context.Context) error {
	c, err := t.client.NewConsumer()
	if err != nil {
		return err
	}
	defer c.Close()
	before, storeBefore := t.usage()
	clientBefore := clientCPU()
	began, total := time.Now(), int64(0)
	if err := c.AssignTopic(ctx, topic, client.AtOffset(0)); err != nil {
		return err
	}
	for _, percent := range []int64{40, 80} {
		for total < t.bytes*percent/100 {
			records, err := c.Poll(ctx)
			if err != nil {
				return err
			}
			total += int64(len(records)) * recordBytes
		}
		u, _ := t.usage()
		t.add(fmt.Sprintf("Memory after reading %d %%, MB", percent), float64(u.RSS)/1e6)
	}
	speed := rate(total, time.Since(began))
	after, storeAfter := t.usage()
	clientUsed := clientCPU() - clientBefore
	if t.column != baseline {
		t.add(readRow, speed)
		t.add(costRow, 1000/rate(total, after.CPU-before.CPU+storeAfter-storeBefore+clientUsed))
		t.add(storeRow, 1000/rate(total, storeAfter-storeBefore))
		if others := storeAfter - storeBefore + clientUsed; others > 0 {
			t.add(ceilingRow, rate(total, others/time.Duration(runtime.NumCPU())))
		}
	}
	t.add("Read, MB/s (baseline: from the broker's disk)", speed)
	t.add("Broker CPU for reading, s/GB", 1000/rate(total, after.CPU-before.CPU))
	t.add("Store CPU for reading, s/GB", 1000/rate(total, storeAfter-storeBefore))
	t.add("Client CPU for reading, s/GB", 1000/rate(total, clientUsed))
	return nil
}

// replace removes a follower, and times how long a new one takes to become a voter.
func (t *trial) replace(ctx context.Context) error {
	admin := t.client.Admin()
	d, err := admin.DescribeTopic(ctx, topic)
	if err != nil {
		return err
	}
	all, began := d.Partitions[0].Replicas, time.Time{}
	for _, replicas := range [][]int32{all[:brokers-1], all} {
		began = time.Now()
		errs, err := admin.Reassign(ctx,
			[]client.PartitionTarget{{TopicPartition: client.TopicPartition{Topic: topic}, Replicas: replicas}})
		if err = errors.Join(append(errs, err)...); err != nil {
			return err
		}
		if err := poll(ctx, func() (bool, error) {
			d, err := admin.DescribeTopic(ctx, topic)
			return err == nil && len(d.Partitions[0].Voters) == len(replicas), err
		}); err != nil {
			return err
		}
	}
	t.add("Replace a replica, s", time.Since(began).Seconds())
	return nil
}

// backUp times the commits of a transactional producer, first alone and then during backups.
func (t *trial) backUp(ctx context.Context) error {
	p, err := t.client.NewProducer(client.WithTransactionalID("bench"))
	if err != nil {
		return err
	}
	defer p.Close(ctx)
	var took []float64
	commit := func() error {
		began := time.Now()
		err := transact(ctx, p)
		took = append(took, 1000*time.Since(began).Seconds())
		return err
	}
	const row = "Slowest transaction, ms (baseline: no backup)"
	for range 100 {
		if err := commit(); err != nil {
			return err
		}
	}
	t.results.add(row, baseline, slices.Max(took[1:])) // the first creates the coordinators
	for range 3 {
		var b client.Backup
		done := make(chan error, 1)
		go func() {
			var err error
			b, err = t.client.Admin().CreateBackup(ctx, client.BackupOptions{})
			done <- err
		}()
		for took = nil; err == nil && (len(done) == 0 || took == nil); {
			err = commit()
		}
		if err := errors.Join(err, <-done); err != nil {
			return err
		}
		t.add(row, slices.Max(took))
		t.add("Commit pause of a backup, ms", 1000*b.Pause.Seconds())
	}
	return nil
}

func transact(ctx context.Context, p *client.Producer) error {
	tx, err := p.BeginTransaction(ctx)
	if err != nil {
		return err
	}
	if err := p.Produce(ctx, &client.Record{Topic: topic, Value: []byte("x")}); err != nil {
		return err
	}
	return tx.Commit(ctx)
}
