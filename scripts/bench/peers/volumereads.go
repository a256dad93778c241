package main

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/scripts/internal/volume"
)

const (
	lightRate     = 500 // records per second
	rebuiltShards = 12
	// cachedRecords is enough to displace older records from Flotilla's tail cache, which evicts by halves.
	cachedRecords = 256 << 10
	shareUnit     = "of the bandwidth"
)

// coldTopic returns a topic with so many records of 1 KiB, none of which is in a cache.
func (v *volumeRow) coldTopic(ctx context.Context, shards, records int) (string, error) {
	filled := func(shards, records int) (string, error) {
		topic, err := v.readyTopic(ctx, shards)
		if err != nil {
			return "", err
		}
		return topic, fillEvenly(ctx, v.sys.(byKafka), topic, shards, records, storedBatch)
	}
	topic, err := filled(shards, records)
	if err != nil {
		return "", err
	}
	if !v.isKafka() {
		newer, err := filled(keyedShards, cachedRecords)
		if err != nil {
			return "", err
		}
		if err := v.sys.(topicDeleter).deleteTopic(ctx, newer); err != nil {
			return "", err
		}
	}
	return topic, v.evict(ctx)
}

func (v *volumeRow) evict(ctx context.Context) error {
	v.volumes.limit(volume.Limits{})
	_, err := v.volumes.drain(ctx)
	return errors.Join(err, v.volumes.each((*volume.Volume).Evict))
}

func (v *volumeRow) lightAlone(ctx context.Context) error {
	return v.light(ctx, lightLabel, func() error { return sleep(ctx, v.length) })
}

// light reports the latencies of a light keyed load while beside runs.
func (v *volumeRow) light(ctx context.Context, label string, beside func() error) error {
	topic, err := v.readyTopic(ctx, keyedShards)
	if err != nil {
		return err
	}
	flushDisk()
	v.volumes.limit(v.limits)
	var g errgroup.Group
	var used volume.Counts
	out := v.newKeyedOutput()
	out.began = func() {
		input, before := v.cfg.tools.in, v.volumes.counts()
		g.Go(func() error {
			err := beside()
			used = v.volumes.since(before)
			_, endErr := input.Write([]byte("\n")) // ends the timed part
			return errors.Join(err, endErr)
		})
	}
	k, err := v.profiledLoad(ctx, v.trial, out, keyedLoad{topic: topic, rate: lightRate, leadIn: 2 * v.cfg.load,
		timed: "input", batchBytes: defaultBatchBytes, clients: keyedClients})
	if err := errors.Join(err, g.Wait()); err != nil {
		return err
	}
	progress("%s: %s: longest wait in each second, in ms: %v", v.name, label, k.EndToEnd.MaxBySecond)
	v.report.add(v.name, label+", p50", "ms", fewer, k.EndToEnd.P50)
	v.report.add(v.name, label+", p99", "ms", fewer, k.EndToEnd.P99)
	v.report.add(v.name, label+": operations of a volume", "IOPS", neither, float64(used.Operations)/k.Seconds)
	return nil
}

// replays has one consumer read from all three volumes, first alone and then beside the light load.
func (v *volumeRow) replays(ctx context.Context) error {
	topic, err := v.coldTopic(ctx, keyedShards, servers*v.records(v.length))
	if err != nil {
		return err
	}
	v.volumes.limit(v.limits)
	if err := errors.Join(v.replay(ctx, "600 IOPS, replay alone", topic), v.evict(ctx)); err != nil {
		return err
	}
	return v.light(ctx, besideLabel, func() error {
		return v.replay(ctx, "600 IOPS, replay beside 500 records/s", topic)
	})
}

// replay reads the topic of replays to its end, or for twice the time that the volumes need for it.
func (v *volumeRow) replay(ctx context.Context, label, topic string) error {
	reading, cancel := context.WithTimeout(ctx, 2*v.length)
	defer cancel()
	records, stored := 0, servers*v.records(v.length)
	start, before := time.Now(), v.volumes.counts()
	err := v.log.consume(reading, topic, keyedShards, func() {}, func([]byte) bool {
		records++
		return records < stored
	})
	timeUp := reading.Err() != nil && ctx.Err() == nil
	if err != nil && !timeUp {
		return err
	}
	possible := float64(v.records(time.Since(start)))
	consumed, read := float64(records)/servers, float64(v.volumes.since(before).ReadBytes)/kib
	v.report.add(v.name, label, shareUnit, more, min(consumed, read)/possible) // a cache or a wasted read earns nothing
	v.report.add(v.name, label+": bytes read per byte", "ratio", neither, read/consumed)
	return nil
}

// backlog has the consumers of the keyed load catch up from the volumes.
func (v *volumeRow) backlog(ctx context.Context) error {
	const label = "600 IOPS, backlog drained under 5,000 records/s"
	topic, err := v.coldTopic(ctx, keyedShards, servers*v.records(v.length/2))
	if err != nil {
		return err
	}
	out := v.newKeyedOutput()
	out.began = func() { v.volumes.limit(v.limits) }
	var deferred time.Duration
	var drainErr error
	out.ended = func() {
		arrived := time.Now()
		written, err := v.volumes.drain(ctx)
		deferred, drainErr = written.Sub(arrived), err
	}
	k, err := v.profiledLoad(ctx, v.trial, out, keyedLoad{topic: topic, rate: keyedRate, timed: "backlog",
		batchBytes: defaultBatchBytes, clients: keyedClients})
	if err := errors.Join(err, drainErr); err != nil {
		return err
	}
	stored := float64(servers * v.records(v.length/2))
	v.addRate(label, stored/(k.Seconds+deferred.Seconds()), servers*(v.records(time.Second)-keyedRate))
	v.report.add(v.name, label+", publish, p50", "ms", fewer, k.Publish.P50)
	v.report.add(v.name, label+", publish, p99", "ms", fewer, k.Publish.P99)
	v.report.add(v.name, label+": produced meanwhile", "records/s", more, k.Acknowledged/k.Seconds)
	return nil
}

// rebuild restarts a server of an idle cluster without its data. The time runs from when the server creates its first
// replica until all are in sync and on its volume.
func (v *volumeRow) rebuild(ctx context.Context) error {
	const victim = servers - 1
	sys, target := v.sys.(operated), v.volumes[victim:]
	topic, err := v.coldTopic(ctx, rebuiltShards, v.records(v.length))
	if err != nil {
		return err
	}
	if err := errors.Join(sys.stopOne(victim), v.wipe(victim, topic)); err != nil {
		return err
	}
	before := target.counts()
	v.volumes.limit(v.limits)
	var starting errgroup.Group
	starting.Go(func() error { return sys.startOne(ctx, victim) })
	err = await(ctx, func() bool { return len(v.volumes.replicaDirs(victim, topic)) > 0 })
	start := time.Now()
	if err := errors.Join(err, starting.Wait()); err != nil {
		return err
	}
	endProfile, err := v.profileFor(ctx, v.name+" "+v.trial, v.length)
	if err != nil {
		return err
	}
	err = awaitInSync(ctx, sys, topic, victim, rebuiltShards)
	end, drainErr := target.drain(ctx)
	if err := errors.Join(err, drainErr, endProfile()); err != nil {
		return err
	}
	perByte := float64(target.since(before).WrittenBytes) / float64(v.records(v.length)*kib)
	if perByte < 1 {
		return errors.New("the replicas were in sync before they were written")
	}
	const label = "600 IOPS, rebuild on an idle cluster"
	v.report.add(v.name, label, shareUnit, more, v.length.Seconds()/end.Sub(start).Seconds())
	v.report.add(v.name, label+": bytes written per byte", "ratio", fewer, perByte)
	return nil
}

// wipe removes the data of a stopped server. Kafka keeps its metadata, because the server is also a controller.
func (v *volumeRow) wipe(i int, topic string) error {
	dirs := []string{v.volumes.dataDir(i)}
	if v.name == kafkaName {
		dirs = v.volumes.replicaDirs(i, topic)
	}
	for _, dir := range dirs {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	return v.volumes[i].Sync()
}

func await(ctx context.Context, done func() bool) (err error) {
	for err == nil && !done() {
		err = sleep(ctx, 20*time.Millisecond)
	}
	return err
}
