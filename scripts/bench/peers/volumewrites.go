package main

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/scripts/internal/volume"
)

func fullSpeedTrial(name, label string, limits volume.Limits, shards, clients int) trial {
	return volumeTrial(name, limits, func(v *volumeRow, ctx context.Context) error {
		return v.fullSpeed(ctx, label, shards, clients)
	})
}

// fullSpeed times the keyed load from its first record until all are consumed and the volumes hold everything.
func (v *volumeRow) fullSpeed(ctx context.Context, label string, shards, clients int) error {
	prepared, err := v.steadyLoad(ctx, shape{shards: shards, records: 15, width: 50})
	if err != nil {
		return err
	}
	if shards == wideShards && v.limits == fifthOfGP3 {
		v.length *= 3 // the producers' buffers alone hold ten seconds of this load
	}
	var start, arrived, written time.Time
	var before, used volume.Counts
	var drainErr error
	out := v.newKeyedOutput()
	out.began = func() {
		v.volumes.limit(v.limits)
		start, before = time.Now(), v.volumes.counts()
	}
	out.ended = func() {
		arrived = time.Now()
		written, drainErr = v.volumes.drain(ctx)
		used = v.volumes.since(before)
		v.volumes.limit(volume.Limits{})
	}
	// The bound on the records keeps a system that does not sync from deferring minutes of work.
	k, err := v.profiledLoad(ctx, v.trial, out, keyedLoad{topic: prepared.topic, timed: millis(v.length),
		batchBytes: defaultBatchBytes, clients: clients, recordsMax: v.records(v.length * 3 / 2)})
	if err := errors.Join(err, drainErr); err != nil {
		return err
	}
	seconds := written.Sub(start).Seconds()
	if v.name == kafkaName {
		// The kernel leaves the volumes idle during so short a load, whereas it writes throughout a lasting one.
		seconds = max(arrived.Sub(start), v.limits.TimeFor(used)).Seconds()
	}
	v.addRate(label, k.Sent/seconds, v.records(time.Second))
	v.report.add(v.name, label+": without the deferred writes", "records/s", more, k.Sent/arrived.Sub(start).Seconds())
	v.report.add(v.name, label+": bytes written per byte", "ratio", fewer, float64(used.WrittenBytes)/(k.Sent*kib))
	v.report.add(v.name, label+": batch size", "records", more, k.RecordsPerBatch)
	v.report.add(v.name, label+": operations of a volume", "IOPS", neither, float64(used.Operations)/seconds)
	v.report.add(v.name, label+": CPU of servers", "cores", neither, k.serverCPU/k.Seconds)
	return nil
}
