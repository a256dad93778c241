package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/flotilla-log/flotilla/broker/brokertest/s3test"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const historyTopic, historySegments, historyPoll = "history", 32, 50 * time.Millisecond

// tieringRun is one cluster, with one partition of three replicas.
type tieringRun struct {
	*trial
	store         *s3test.Server
	prefix        string
	bytes         int64
	remote, first bool
}

// tiering runs a new cluster without tiered storage and one with it in each round. One SeaweedFS keeps the objects of
// all rounds, so the disk needs the topic's size for each round and each replica.
func (t *trial) tiering(ctx context.Context) error {
	find := exec.CommandContext(ctx, "scripts/verify/seaweedfs")
	find.Stderr = os.Stderr
	weed, err := find.Output()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "flotilla-aged-store-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	store, err := s3test.Start(ctx, strings.TrimSpace(string(weed)), dir)
	if err != nil {
		return err
	}
	defer store.Close()
	for i := range 2 * cmp.Or(t.rounds, 3) {
		r := &tieringRun{store: store, prefix: fmt.Sprint("trial-", i), bytes: int64(max(t.scaled(t.mebibytes), 16)) * mib,
			remote: i%2 == 1, first: i < 2}
		s := scenario{brokers: 3, flags: store.BrokerFlags(store.Endpoint, r.prefix),
			configure: func(t *trial, config *procs.Config) error {
				config.Metrics = t.profiles != "" // the published figures are from brokers without the console
				return nil
			}}
		if err := t.onNewCluster(ctx, s, row{[]string{"off", "on"}[i%2], r.run}); err != nil {
			return err
		}
	}
	return nil
}

func (r *tieringRun) run(t *trial, ctx context.Context) error {
	r.trial = t
	for _, step := range []struct {
		wanted bool
		run    func(context.Context) error
	}{
		{true, r.write}, {r.remote, r.download}, {true, r.read}, {r.first, r.replace}, {r.first && r.remote, r.backUp},
	} {
		if !step.wanted {
			continue
		}
		if err := step.run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// write produces random values, because SeaweedFS compresses what it can. It counts the CPU time until all is uploaded,
// since uploads that lag behind flatter the throughput.
func (r *tieringRun) write(ctx context.Context) error {
	settings := map[string]string{"segment.bytes": fmt.Sprint(r.bytes / historySegments)}
	if r.remote { // whole segments are evicted, which leaves about a tenth
		settings["remote.storage.enable"], settings["local.retention.bytes"] = "true", fmt.Sprint(r.bytes/12)
	}
	if err := r.create(ctx, historyTopic, 1, settings); err != nil {
		return err
	}
	values := make([]byte, 4*mib)
	_, _ = rand.Read(values)
	next := func(i int) *client.Record {
		return &client.Record{Topic: historyTopic, Value: values[i*recordBytes%len(values):][:recordBytes]}
	}
	all, err := r.costOf(func() error {
		began := time.Now()
		if err := r.sendRecords(ctx, int(r.bytes/recordBytes), next, nil); err != nil {
			return err
		}
		r.note("Produce, MB/s", float64(r.bytes)/1e6/time.Since(began).Seconds())
		if !r.remote {
			return nil
		}
		return poll(ctx, historyPoll, func() (bool, error) {
			s, err := r.admin.DescribeTopicStorage(ctx, historyTopic)
			if err != nil {
				return false, err
			}
			sizes := s.Partitions[0]
			return sizes.RemoteBytes > 0 && sizes.BacklogBytes == 0 && sizes.LocalBytes < r.bytes/7, nil
		})
	})
	if err != nil {
		return err
	}
	r.note("Brokers' CPU including uploads, s/GB", all.cpu.Seconds()*1e9/float64(r.bytes))
	r.note("Their memory after producing, MB", all.resident/1e6)
	return nil
}

// download reads the objects one after another. It does so twice, so that it meets the same warm store as read.
func (r *tieringRun) download(ctx context.Context) error {
	var speed float64
	for range 2 {
		began, total := time.Now(), int64(0)
		opts := minio.ListObjectsOptions{Prefix: r.prefix + "/", Recursive: true}
		for o := range r.store.Client.ListObjectsIter(ctx, s3test.Bucket, opts) {
			body, _, _, err := r.store.Client.GetObject(ctx, s3test.Bucket, o.Key, minio.GetObjectOptions{})
			if err != nil {
				return errors.Join(o.Err, err)
			}
			n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, make([]byte, 256<<10))
			if err := errors.Join(err, body.Close()); err != nil {
				return err
			}
			total += n
		}
		speed = float64(total) / 1e6 / time.Since(began).Seconds()
	}
	r.note("Plain download from the store, MB/s", speed)
	return nil
}

// read consumes the first four fifths, which a tiered topic has only in the store.
func (r *tieringRun) read(ctx context.Context) error {
	c, err := r.client.NewConsumer()
	if err != nil {
		return err
	}
	defer c.Close()
	const slowestBytesPerSecond = 64 * mib // a profile covers the whole of a read at this rate
	return r.profiled(ctx, "read", time.Duration(1+r.bytes/slowestBytesPerSecond)*time.Second, func() error {
		var total int64
		reading, err := r.costOf(func() error {
			err := c.AssignTopic(ctx, historyTopic, client.AtOffset(0))
			for err == nil && total < r.bytes*4/5 {
				records, pollErr := c.Poll(ctx)
				total, err = total+int64(len(records))*recordBytes, pollErr
			}
			return err
		})
		if err != nil {
			return err
		}
		r.note("Read, MB/s", float64(total)/1e6/reading.took.Seconds())
		r.note("Brokers' CPU for reading, s/GB", reading.cpu.Seconds()*1e9/float64(total))
		r.note("Their memory after reading, MB", reading.resident/1e6)
		return nil
	})
}

// replace removes a follower, and times how long a new one takes to become a voter.
func (r *tieringRun) replace(ctx context.Context) error {
	reassign := func(replicas []int32) error {
		errs, err := r.admin.Reassign(ctx,
			[]client.PartitionTarget{{TopicPartition: client.TopicPartition{Topic: historyTopic}, Replicas: replicas}})
		if err := errors.Join(append(errs, err)...); err != nil {
			return err
		}
		return poll(ctx, historyPoll, func() (bool, error) {
			d, err := r.admin.DescribeTopic(ctx, historyTopic)
			return err == nil && len(d.Partitions[0].Voters) == len(replicas), err
		})
	}
	d, err := r.admin.DescribeTopic(ctx, historyTopic)
	if err != nil {
		return err
	}
	all := d.Partitions[0].Replicas
	if err := reassign(all[:len(all)-1]); err != nil {
		return err
	}
	return r.timed("Replacement of a replica", func() error { return reassign(all) })
}

// backUp times the commits of a transactional producer, first alone and then during backups.
func (r *tieringRun) backUp(ctx context.Context) error {
	p, err := r.client.NewProducer(client.WithTransactionalID("bench"))
	if err != nil {
		return err
	}
	defer p.Close(ctx)
	var tookMs []float64
	commit := func(int) error {
		began := time.Now()
		tx, err := p.BeginTransaction(ctx)
		if err != nil {
			return err
		}
		if err := p.Produce(ctx, &client.Record{Topic: historyTopic, Value: []byte("x")}); err != nil {
			return err
		}
		err = tx.Commit(ctx)
		tookMs = append(tookMs, time.Since(began).Seconds()*1000)
		return err
	}
	if err := each(100, 1, commit); err != nil {
		return err
	}
	r.note("Slowest transaction without a backup, ms", slices.Max(tookMs[1:])) // the first creates the coordinators
	for range 3 {
		var b client.Backup
		done := make(chan error, 1)
		go func() {
			var err error
			b, err = r.admin.CreateBackup(ctx, client.BackupOptions{})
			done <- err
		}()
		for tookMs = nil; err == nil && (len(done) == 0 || tookMs == nil); {
			err = commit(0)
		}
		if err := errors.Join(err, <-done); err != nil {
			return err
		}
		r.note("Slowest transaction during a backup, ms", slices.Max(tookMs))
		r.note("Commit pause of a backup, ms", b.Pause.Seconds()*1000)
	}
	return nil
}
