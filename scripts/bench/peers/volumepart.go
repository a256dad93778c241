package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/scripts/internal/volume"
)

// The part "volumes" gives each server an emulated cloud volume. Each system has the machine to itself, and one cluster
// for each file system. The volumes have no limits while a row is prepared.

const (
	// volumeTimes is how many times the load time a row lasts.
	volumeTimes = 8
	wideShards  = 1000
	manyClients = 50

	narrowLabel = "600 IOPS, 100 partitions"
	wideLabel   = "600 IOPS, 1,000 partitions"
	gp3Label    = "gp3, 1,000 partitions"
	lightLabel  = "600 IOPS, 500 records/s"
	besideLabel = lightLabel + " beside a replay"

	volumeNotes = `
"600 IOPS" is a fifth of a gp3, with 25 MiB/s. The file system is XFS unless a row names another. A rate at full speed
includes the time to write what was deferred: after the load for Flotilla, and during it for Kafka.
The baseline ("machine") is calculated from the volumes' bandwidth.
`
)

// fifthOfGP3 is slow enough for two cores to saturate three of them.
var fifthOfGP3 = volume.Limits{IOPS: 600, BytesPerSecond: 25 << 20, Latency: time.Millisecond}

// volumeRow is one row on one system.
type volumeRow struct {
	*run
	volumes volumes
	limits  volume.Limits
	trial   string // its name
	length  time.Duration
}

func volumeTrial(name string, limits volume.Limits, measure func(*volumeRow, context.Context) error) trial {
	return trial{name: name, extra: 3 * time.Minute, earlier: true, measure: func(r *run, ctx context.Context) error {
		v := &volumeRow{r, r.cfg.setup.volumes, limits, name, volumeTimes * r.cfg.load}
		if err := v.volumes.reclaim(ctx); err != nil {
			return err
		}
		defer v.volumes.limit(volume.Limits{})
		return measure(v, ctx)
	}}
}

// volumeCluster is the rows of one cluster.
type volumeCluster struct {
	fileSystem string
	cold, warm []trial // before and after the warm-up
	withKafka  bool    // each cluster of Kafka takes many minutes to warm up
}

func volumeClusters() []volumeCluster {
	return []volumeCluster{{
		fileSystem: "xfs", withKafka: true,
		cold: []trial{volumeTrial("rebuild", fifthOfGP3, (*volumeRow).rebuild)}, // its restart would undo the warm-up
		warm: append(volumeShapeTrials("xfs"), // the rows that need the most CPU come late, when Kafka is warmest
			fullSpeedTrial("xfs-100p", narrowLabel, fifthOfGP3, keyedShards, keyedClients),
			volumeTrial("backlog", fifthOfGP3, (*volumeRow).backlog),
			fullSpeedTrial("clients", narrowLabel+", 50 producers and 50 consumers", fifthOfGP3, keyedShards, manyClients),
			volumeTrial("light", fifthOfGP3, (*volumeRow).lightAlone),
			volumeTrial("replay", fifthOfGP3, (*volumeRow).replays),
			fullSpeedTrial("xfs-1000p", wideLabel, fifthOfGP3, wideShards, keyedClients),
			fullSpeedTrial("gp3", gp3Label, volume.GP3, wideShards, keyedClients),
		),
	}, {
		fileSystem: "ext4",
		warm: append(volumeShapeTrials("ext4"),
			fullSpeedTrial("ext4-1000p", wideLabel+", ext4", fifthOfGP3, wideShards, keyedClients)),
	}}
}

func (c *config) onVolumes(ctx context.Context, results *report) error {
	if err := c.prepareTools(ctx); err != nil {
		return err
	}
	results.notes = volumeNotes
	var errs []error
	for _, cluster := range volumeClusters() {
		cluster.cold, cluster.warm = selectedTrials(cluster.cold, c.rows), selectedTrials(cluster.warm, c.rows)
		if len(cluster.cold)+len(cluster.warm) == 0 {
			continue
		}
		systems := c.ourBuilds(nil)
		if cluster.withKafka {
			systems = slices.Insert(systems, 0, c.kafkaCandidate(nil))
		}
		for _, k := range slices.DeleteFunc(systems, c.omits) {
			errs = append(errs, c.withVolumes(cluster.fileSystem, func() error {
				return c.withBooted(ctx, k, results, func(r *run) error { return cluster.measure(ctx, r) })
			}))
		}
	}
	if len(errs) == 0 {
		return errors.New("-rows, -only and -without leave nothing to measure")
	}
	return errors.Join(errs...)
}

func (c volumeCluster) measure(ctx context.Context, r *run) error {
	var errs []error
	if len(c.cold) > 0 {
		errs = append(errs, r.cfg.rounds(ctx, 1, c.cold, r))
	}
	if len(c.warm) > 0 {
		errs = append(errs, r.warmOnVolumes(ctx, r.volumeWarmPass), r.cfg.rounds(ctx, 1, c.warm, r.cfg.withSynced(r)...))
	}
	return errors.Join(errs...)
}

// volumeWarmPass has a new topic and new clients, like each row. It runs the keyed load at full speed, and then at
// a rate that makes many small requests.
func (r *run) volumeWarmPass(ctx context.Context, length time.Duration) error {
	return r.withKeyedTopic(ctx, func(topic string) error {
		const recordsMax = 1_000_000 // bounds the memory of the volumes
		full := keyedLoad{topic: topic, timed: millis(length / 4), batchBytes: defaultBatchBytes, clients: keyedClients,
			recordsMax: recordsMax}
		if _, err := r.followLoad(ctx, r.newKeyedOutput(), full); err != nil {
			return err
		}
		_, err := r.runKeyed(ctx, topic, lightRate, defaultBatchBytes, millis(length*3/4))
		return err
	})
}

func millis(d time.Duration) string { return fmt.Sprint(d.Milliseconds()) }

// records returns how many records of 1 KiB one volume can transfer in some time.
func (v *volumeRow) records(d time.Duration) int {
	return int(d.Seconds() * float64(v.limits.BytesPerSecond) / kib)
}

// addRate reports a rate and its floor.
func (v *volumeRow) addRate(label string, rate float64, floor int) {
	v.report.add(v.name, label, "records/s", more, rate)
	v.report.figures[label].samples[floorName] = []float64{float64(floor)}
}

// profiledLoad is followLoad with the CPU profiles of -profiles, which begin with the timed part.
func (r *run) profiledLoad(ctx context.Context, name string, out *keyedOutput, l keyedLoad) (keyedResult, error) {
	var end func() error
	var profileErr error
	began := out.began
	out.began = func() {
		if began != nil {
			began()
		}
		end, profileErr = r.profileFor(ctx, r.name+" "+name, volumeTimes*r.cfg.load)
	}
	k, err := r.followLoad(ctx, out, l)
	if end != nil {
		profileErr = end()
	}
	return k, errors.Join(err, profileErr)
}
