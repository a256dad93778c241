package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/scripts/internal/volume"
)

// The rows with a shape vary far less than those with a real client, so they show what a change of the brokers does.

const (
	// agedBytes is how much a topic on a volume has before it is measured. Recovery points have begun by then.
	agedBytes = 800 << 20
	// trickleConsumers is how many consumers share a trickle of idleRate batches per second.
	trickleConsumers, idleRate = 8, 100
)

// fullShapes are those at full speed. A request has about as many batches as the Java producer would put into it.
var fullShapes = []shape{
	{shards: many, records: 15, width: 3, consumers: 1},
	{shards: keyedShards, records: 1, width: 30, consumers: 1},
	{shards: keyedShards, records: 15, width: 10, consumers: 1},
	{shards: keyedShards, records: 62, width: 15, consumers: 1},
	{shards: wideShards, records: 1, width: 100, consumers: 1},
	{shards: wideShards, records: 15, width: 50, consumers: 1},
	{shards: wideShards, records: 62, width: 15, consumers: 1},
}

func (s shape) name() string { return fmt.Sprintf("%dk-%dp", s.records, s.shards) }

func (s shape) label() string {
	return fmt.Sprintf("batches of %d KiB, %s partitions", s.records, thousands(int64(s.shards)))
}

// shapeSystem is a system that Kafka's clients can use.
type shapeSystem interface {
	newShapedLoad(ctx context.Context, topic string, s shape) (*shapedLoad, error)
}

func (r *run) readyShape(ctx context.Context, s shape) (*shapedLoad, error) {
	topic, err := r.readyTopic(ctx, s.shards)
	if err != nil {
		return nil, err
	}
	return r.sys.(shapeSystem).newShapedLoad(ctx, topic, s)
}

func lasting(d time.Duration) func() bool {
	end := time.Now().Add(d)
	return func() bool { return time.Now().Before(end) }
}

func (l *shapedLoad) bytes() int64 { return l.acknowledged.Load() * int64(l.records) * kib }

// fixedShapes is the part "shapes", on the fast disk.
func (c *config) fixedShapes(ctx context.Context, results *report) error {
	var trials []trial
	for _, s := range fullShapes {
		trials = append(trials, trial{name: s.name(), extra: time.Minute, earlier: true,
			measure: func(r *run, ctx context.Context) error { return r.shapeAtFullSpeed(ctx, s) },
			floor:   func(r *run, _ context.Context) error { return r.produceFloor(kib, s.label()) }})
	}
	for _, shards := range []int{12, wideShards} {
		trials = append(trials, trial{name: fmt.Sprintf("idle-%dp", shards), extra: time.Minute, earlier: true,
			measure: func(r *run, ctx context.Context) error { return r.idlePartitions(ctx, shards) }})
	}
	return c.warmAndMeasure(ctx, results, nil, trials)
}

// measureShape runs a load for some load times after one untimed one, and returns what the servers used.
func (r *run) measureShape(ctx context.Context, l *shapedLoad) (_ usage, seconds float64, _ error) {
	if err := l.run(ctx, lasting(r.cfg.load)); err != nil {
		return usage{}, 0, err
	}
	endProfile, err := r.profileFor(ctx, r.name+" "+l.name(), keyedTimes*r.cfg.load)
	if err != nil {
		return usage{}, 0, err
	}
	before, beforeErr := usageOf(r.sys.pids())
	began := time.Now()
	err = l.run(ctx, lasting(keyedTimes*r.cfg.load))
	seconds = time.Since(began).Seconds()
	after, afterErr := usageOf(r.sys.pids())
	return after.minus(before), seconds, errors.Join(err, beforeErr, afterErr, endProfile())
}

func (r *run) shapeAtFullSpeed(ctx context.Context, s shape) error {
	l, err := r.readyShape(ctx, s)
	if err != nil {
		return err
	}
	used, seconds, err := r.measureShape(ctx, l)
	if err != nil {
		return err
	}
	bytes := float64(l.bytes())
	r.report.add(r.name, s.label(), "records/s", more, bytes/kib/seconds)
	r.report.add(r.name, s.label()+": CPU of servers", "µs/batch", fewer, used.cpu*1e6/float64(l.acknowledged.Load()))
	r.report.add(r.name, s.label()+": bytes written per byte", "ratio", fewer, used.written/servers/bytes)
	return r.dropShape(ctx, s)
}

// dropShape gives the servers time to remove many replicas, which would take CPU from the next row.
func (r *run) dropShape(ctx context.Context, s shape) error {
	return errors.Join(r.deleteTopics(ctx), sleep(ctx, 5*keyedSettle*time.Duration(s.shards)/wideShards))
}

// idlePartitions measures a trickle without consumers and with them.
func (r *run) idlePartitions(ctx context.Context, shards int) error {
	l, err := r.readyShape(ctx, shape{shards: shards, records: 1, width: 1, rate: idleRate})
	if err != nil {
		return err
	}
	var cpu [2]float64 // for each record
	for i := range cpu {
		l.consumers = i * trickleConsumers
		used, _, err := r.measureShape(ctx, l)
		if err != nil {
			return err
		}
		cpu[i] = used.cpu * 1e6 / float64(l.acknowledged.Load())
	}
	label := fmt.Sprintf("%d records/s, %s partitions", idleRate, thousands(int64(shards)))
	r.report.add(r.name, label+", CPU that a consumer adds", "µs/record", fewer, (cpu[1]-cpu[0])/trickleConsumers)
	r.report.add(r.name, label+": CPU without consumers", "µs/record", fewer, cpu[0])
	return r.dropShape(ctx, l.shape)
}

// volumeShapeTrials are the shapes that can saturate a volume, and one light load.
func volumeShapeTrials(fileSystem string) (trials []trial) {
	for _, s := range fullShapes {
		if s.records == 1 {
			continue
		}
		label := fmt.Sprintf("600 IOPS, %s, %s", s.label(), fileSystem)
		name := "shape-" + fileSystem + "-" + s.name()
		t := volumeTrial(name, fifthOfGP3, func(v *volumeRow, ctx context.Context) error { return v.shaped(ctx, label, s) })
		t.floor = volumeTrial(name, fifthOfGP3, func(v *volumeRow, _ context.Context) error {
			return v.direct(label, s)
		}).measure
		trials = append(trials, t)
	}
	return append(trials, volumeTrial("shape-"+fileSystem+"-light", fifthOfGP3,
		func(v *volumeRow, ctx context.Context) error { return v.lightShapes(ctx, fileSystem) }))
}

// agedTopic returns a topic with agedBytes, which it writes while the volumes have no limits.
func (r *run) agedTopic(ctx context.Context, shards int) (string, error) {
	l, err := r.readyShape(ctx, shape{shards: shards, records: 250, width: 4})
	if err != nil {
		return "", err
	}
	return l.topic, l.run(ctx, func() bool { return l.bytes() < agedBytes })
}

// steadyLoad returns a load on an aged topic, after the volumes have written all that its preparation has left.
//
// With many partitions, the load also runs for a while. The journal then has its size for this load, and has synced the
// files of the earlier recovery points. Those syncs would take a fifth of the timed part, and more for a build that
// puts them off for longer.
func (v *volumeRow) steadyLoad(ctx context.Context, s shape) (*shapedLoad, error) {
	topic, err := v.agedTopic(ctx, s.shards)
	if err != nil {
		return nil, err
	}
	l, err := v.sys.(shapeSystem).newShapedLoad(ctx, topic, s)
	if err != nil {
		return nil, err
	}
	if s.shards == wideShards {
		if err := v.limited(ctx, l); err != nil {
			return nil, err
		}
	}
	v.volumes.limit(volume.Limits{})
	_, err = v.volumes.drain(ctx)
	return l, err
}

// shaped times a shape from its first batch until the volumes hold everything.
func (v *volumeRow) shaped(ctx context.Context, label string, s shape) error {
	l, err := v.steadyLoad(ctx, s)
	if err != nil {
		return err
	}
	if s.shards == wideShards {
		v.length *= 3 // a journal that has grown is synced every 15 s
	}
	began, before := time.Now(), v.volumes.counts()
	err = v.limited(ctx, l)
	arrived := time.Now()
	written, drainErr := v.volumes.drain(ctx)
	if err := errors.Join(err, drainErr); err != nil {
		return err
	}
	used := v.volumes.since(before)
	took := written.Sub(began)
	if v.name == kafkaName { // as in fullSpeed
		took = max(arrived.Sub(began), v.limits.TimeFor(used))
	}
	v.addShare(label, l.bytes(), took, used)
	return nil
}

// limited runs a load at the row's limits. Its bound on the bytes keeps a system that does not sync from deferring
// minutes of work.
func (v *volumeRow) limited(ctx context.Context, l *shapedLoad) error {
	v.volumes.limit(v.limits)
	inTime := lasting(v.length)
	return l.run(ctx, func() bool { return inTime() && l.bytes() < int64(v.records(v.length))*kib })
}

func (v *volumeRow) addShare(label string, bytes int64, took time.Duration, used volume.Counts) {
	v.report.add(v.name, label, "share of the bandwidth", more,
		float64(bytes)/took.Seconds()/float64(v.limits.BytesPerSecond))
	v.report.add(v.name, label+": bytes written per byte", "ratio", fewer, float64(used.WrittenBytes)/float64(bytes))
	v.report.add(v.name, label+": operations of a volume", "IOPS", neither, float64(used.Operations)/took.Seconds())
}

// direct is the floor of a shape: threads append its batches to preallocated files on one volume, and sync each.
func (v *volumeRow) direct(label string, s shape) error {
	const threads, allocated = 100, 16 << 20
	one := v.volumes[:1]
	dir, err := os.MkdirTemp(one[0].Dir(), "direct-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	batch := (&shapedLoad{shape: s}).newBatch()
	idle := make(chan *os.File, s.shards)
	for i := range s.shards {
		f, err := os.Create(filepath.Join(dir, fmt.Sprint(i)))
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		if err := syscall.Fallocate(int(f.Fd()), 0, 0, allocated); err != nil {
			return err
		}
		if _, err := f.Write(batch); err != nil { // an append that begins within a page can take one more operation
			return err
		}
		idle <- f
	}
	if err := one[0].Sync(); err != nil {
		return err
	}
	one.limit(v.limits)
	began, before, inTime := time.Now(), one.counts(), lasting(v.length/2)
	var appends atomic.Int64
	var group errgroup.Group
	for range threads {
		group.Go(func() (err error) {
			for err == nil && inTime() {
				f := <-idle
				_, err = f.Write(batch)
				err = errors.Join(err, syscall.Fdatasync(int(f.Fd())))
				idle <- f
				appends.Add(1)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	v.addShare(label, appends.Load()*int64(s.records)*kib, time.Since(began), one.since(before))
	return nil
}

// lightShapes measures how long a batch takes while the volumes are nearly idle.
func (v *volumeRow) lightShapes(ctx context.Context, fileSystem string) error {
	const rate = 30
	for _, records := range []int{1, 15, 62} {
		v.volumes.limit(volume.Limits{})
		l, err := v.readyShape(ctx, shape{shards: 12, records: records, width: 1, rate: rate, consumers: 1})
		if err != nil {
			return err
		}
		v.volumes.limit(v.limits)
		if err := l.run(ctx, lasting(v.length/2)); err != nil {
			return err
		}
		v.percentiles(fmt.Sprintf("600 IOPS, %d batches/s of %d KiB, %s", rate, records, fileSystem), l.took)
	}
	return nil
}
