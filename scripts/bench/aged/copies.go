package main

// These rows share one topic, of which each batch is a segment, and so becomes an object in a directory.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	archive                        = "archive"
	archivePartitions, objectsEach = 1000, 50
	// Two records do not fit into one segment.
	segmentBytesOfArchive, archivedBytes = 64 << 10, 33 << 10
)

func (t *trial) storeDir() string { return filepath.Join(t.scratch, "store") }

func (t *trial) withStore(config *procs.Config) error {
	config.Extra = append(config.Extra, "--object-store", "file://"+t.storeDir())
	return os.Mkdir(t.storeDir(), 0o700)
}

// archived is the number of records. The last one of each partition stays in its active segment.
func (t *trial) archived() int { return t.scaled(archivePartitions) * (objectsEach + 1) }

// fillArchive returns when all sealed segments are in the store.
func (t *trial) fillArchive(ctx context.Context) error {
	partitions := t.scaled(archivePartitions)
	settings := map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "0",
		"segment.bytes": strconv.Itoa(segmentBytesOfArchive)}
	if err := t.create(ctx, archive, partitions, settings); err != nil {
		return err
	}
	cl, err := t.kafka()
	if err != nil {
		return err
	}
	defer cl.Close()
	err = t.timed("Writing and uploading", func() error {
		for first := 0; first < t.archived(); first += partitions {
			records := make([]*kgo.Record, partitions)
			for i := range records {
				records[i] = &kgo.Record{Topic: archive, Partition: int32(i), Value: []byte(numbered(first+i, archivedBytes))}
			}
			if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
				return err
			}
		}
		return until(ctx, func() error { return t.checkEvicted(ctx) })
	})
	objects := 0
	_ = filepath.WalkDir(t.storeDir(), func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			objects++
		}
		return nil
	})
	t.note("Objects", float64(objects))
	return err
}

func (t *trial) checkEvicted(ctx context.Context) error {
	s, err := t.admin.DescribeStorage(ctx)
	if err == nil && (s.BacklogBytes > s.RemoteBytes/10 || s.LocalBytes > s.RemoteBytes/10 || s.RemoteBytes == 0) {
		err = fmt.Errorf("the tiers have %+v", s.TierSizes)
	}
	return err
}

// readArchive starts a consumer of a copy of the topic.
func (t *trial) readArchive(ctx context.Context, addrs []string, topic string) (*tally, error) {
	y := newTally(t.archived())
	cl, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.ConsumeTopics(topic), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(time.Second))
	if err != nil {
		return nil, err
	}
	go func() {
		defer cl.Close()
		for ctx.Err() == nil {
			for r := range cl.PollFetches(ctx).RecordsAll() {
				number, err := numberOf(string(r.Value))
				if err != nil || number != int(r.Offset)*t.scaled(archivePartitions)+int(r.Partition) {
					y.violate(fmt.Errorf("%s/%d has %.10q at offset %d", topic, r.Partition, r.Value, r.Offset))
				}
				y.add(number, int(r.Partition))
			}
		}
	}()
	return y, nil
}

func (t *trial) tiered(ctx context.Context) error {
	y, err := t.readArchive(ctx, t.cluster.KafkaAddrs(), archive)
	if err != nil {
		return err
	}
	return t.deliverThroughKill(ctx, y, archive)
}

// backup kills a broker during one backup, and restores the topic from the next.
func (t *trial) backup(ctx context.Context) error {
	const restored = "restored"
	interrupted := make(chan error, 1)
	go func() {
		_, err := t.admin.CreateBackup(ctx, client.BackupOptions{})
		interrupted <- err
	}()
	if err := t.killLeader(ctx, archive); err != nil {
		return err
	}
	if err := <-interrupted; err != nil {
		fmt.Fprintln(os.Stderr, "the interrupted backup has failed:", err)
	}
	var b client.Backup
	err := t.timed("Backup", func() (err error) {
		b, err = t.admin.CreateBackup(ctx, client.BackupOptions{})
		return err
	})
	if err != nil {
		return err
	}
	err = t.timed("Verification", func() error {
		_, err := t.admin.VerifyBackup(ctx, b.ID)
		return err
	})
	if err != nil {
		return err
	}
	if err := t.timed("Restore", func() error { return t.admin.RestoreTopic(ctx, b.ID, archive, restored) }); err != nil {
		return err
	}
	y, err := t.readArchive(ctx, t.cluster.KafkaAddrs(), restored)
	if err != nil {
		return err
	}
	return errors.Join(t.noteDelivered(ctx, y), t.admin.DeleteTopic(ctx, restored))
}

// mirror copies the topic to a cluster of one broker while a broker of the source is killed, and switches over.
func (t *trial) mirror(ctx context.Context) (err error) {
	const link = "standby"
	target, cl, err := procs.Serve(ctx, procs.Config{Binary: t.binary, Brokers: 1, Kafka: true, Extra: []string{
		"--memory-limit", fmt.Sprintf("%dMiB", t.limitMiB), "--object-store", "file://" + filepath.Join(t.scratch, link)}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cl.Close(), target.Close()) }()
	_, err = cl.Admin().CreateMirror(ctx,
		client.MirrorSpec{Name: link, Topics: archive, Source: client.MirrorSource{Brokers: t.cluster.KafkaAddrs()}})
	if err != nil {
		return err
	}
	y, err := t.readArchive(ctx, target.KafkaAddrs(), archive)
	if err != nil {
		return err
	}
	if err := t.deliverThroughKill(ctx, y, archive); err != nil {
		return err
	}
	return t.timed("Switchover", func() error {
		_, err := cl.Admin().PromoteMirror(ctx, link, client.PromoteOptions{Switchover: true, Timeout: 5 * time.Minute})
		return err
	})
}
