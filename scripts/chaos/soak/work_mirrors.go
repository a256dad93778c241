package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

func init() { register("mirrors", mirrors) }

// Each topic has one partition, and a mirror of the same name.
const exportedTopic, importedTopic = "exported", "imported"

// region is a cluster at one end of a mirror.
type region struct {
	admin    *client.Admin
	replicas int32
	source   client.MirrorSource
	dial     func(...kgo.Opt) (*kgo.Client, error)
}

// mirrors copies one topic to a second cluster and another from it, so the steps strike both a source and a target.
// Source and target must have the same record at each offset, and no mirror may stop.
func mirrors(ctx context.Context, w *workload) error {
	ca, err := os.ReadFile(filepath.Join(w.tlsDir("client", appUser), "ca.crt"))
	if err != nil {
		return err
	}
	home := region{admin: w.admin, replicas: replicas,
		source: client.MirrorSource{Brokers: w.procs.KafkaAddrs(), TLS: true, CA: string(ca),
			Mechanism: "SCRAM-SHA-256", User: appUser, Password: w.password},
		dial: func(opts ...kgo.Opt) (*kgo.Client, error) { return w.dialKafka(appUser, opts...) }}
	remote, err := w.startRemote(ctx)
	if err != nil {
		return err
	}
	return errors.Join(w.mirror(ctx, exportedTopic, home, remote), w.mirror(ctx, importedTopic, remote, home))
}

// startRemote starts a cluster of one broker, which the steps leave alone.
func (w *workload) startRemote(ctx context.Context) (none region, err error) {
	if w.remote, err = procs.NewCluster(procs.Config{Binary: w.binary, Brokers: 1, Kafka: true,
		Extra: []string{"--offsets-partitions=1", "--auto-create-topics=false"}}); err != nil {
		return none, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := w.remote.StartAll(ctx); err != nil {
		return none, err
	}
	c, err := client.New(w.remote.Addrs())
	if err != nil {
		return none, err
	}
	w.cleanup(func() { _ = c.Close() })
	addrs := w.remote.KafkaAddrs()
	return region{admin: c.Admin(), replicas: 1, source: client.MirrorSource{Brokers: addrs},
		dial: func(opts ...kgo.Opt) (*kgo.Client, error) {
			return kgo.NewClient(append(opts, kgo.SeedBrokers(addrs...), kgo.MetadataMinAge(500*time.Millisecond))...)
		}}, nil
}

func createMirror(ctx context.Context, topic string, from, to region) error {
	_, err := from.admin.CreateTopic(ctx, client.TopicSpec{Name: topic, Partitions: 1, ReplicationFactor: from.replicas})
	if err != nil && !errors.Is(err, client.CodeTopicAlreadyExists) {
		return err
	}
	if _, err = to.admin.MirrorStatus(ctx, topic); err != nil { // otherwise an earlier attempt succeeded
		_, err = to.admin.CreateMirror(ctx, client.MirrorSpec{Name: topic, Source: from.source, Topics: topic})
	}
	return err
}

func (w *workload) mirror(ctx context.Context, topic string, from, to region) error {
	if err := eventually(ctx, func(ctx context.Context) error { return createMirror(ctx, topic, from, to) }); err != nil {
		return err
	}
	producer, err := from.dial()
	if err != nil {
		return err
	}
	w.cleanup(producer.Close)
	consumer, err := to.dial(kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	w.cleanup(consumer.Close)
	l, seen := w.ledger(), &transcript{}
	reader := l.reader(topic, inOrder, storedOnce)
	w.send(200*time.Millisecond, func(n int) error {
		body, acknowledged := l.next(topic, 0)
		err := producer.ProduceSync(w.ctx, &kgo.Record{Topic: topic, Key: fmt.Append(nil, n%7), Value: []byte(body),
			Headers: []kgo.RecordHeader{{Key: "padding", Value: slices.Repeat([]byte(body), n%50)}}}).FirstErr()
		if err == nil {
			acknowledged()
		}
		return err
	})
	w.loop(200*time.Millisecond, func(int) error {
		for _, r := range w.poll(w.ctx, consumer) {
			seen.add(r)
			reader.received(string(r.Value), recordID(r), time.Now())
		}
		return nil
	})
	w.loop(5*time.Second, func(int) error { return w.checkRunning(to, topic) })
	for _, side := range []region{from, to} {
		w.atEnd(func(ctx context.Context) error { return w.compareStored(ctx, side, topic, seen.all()) })
	}
	return nil
}

func (w *workload) checkRunning(target region, mirror string) error {
	list, err := target.admin.MirrorStatus(w.ctx, mirror)
	for _, m := range list {
		for _, p := range m.Partitions {
			if p.Stopped != "" {
				w.violation("the mirror of %s has stopped: %s", p.Topic, p.Stopped)
			}
		}
	}
	return err
}

// compareStored requires a region to hold exactly the records that were read from the target during the run.
func (w *workload) compareStored(ctx context.Context, side region, topic string, want []string) error {
	end, err := (&cluster{admin: side.admin}).offset(ctx, topic, 0, client.Latest())
	if err != nil || end != int64(len(want)) {
		return fmt.Errorf("%s ends at %d, and its mirror has delivered %d records: %v", topic, end, len(want), err)
	}
	k, err := side.dial(kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	defer k.Close()
	for len(want) > 0 && ctx.Err() == nil {
		records := w.poll(ctx, k)
		for _, r := range records[:min(len(records), len(want))] {
			if got := describeRecord(r); got != want[0] {
				w.violation("%v stores %s, and the mirror has delivered %s", side.source.Brokers, got, want[0])
			}
			want = want[1:]
		}
	}
	return ctx.Err()
}

// describeRecord prints everything but the leader epoch, which each cluster sets itself.
func describeRecord(r *kgo.Record) string {
	return fmt.Sprintf("%s time=%d producer=%d/%d attributes=%v key=%q value=%q headers=%q", recordID(r),
		r.Timestamp.UnixMilli(), r.ProducerID, r.ProducerEpoch, r.Attrs, r.Key, r.Value, r.Headers)
}

// transcript lists the records that a consumer has received.
type transcript struct {
	mu      sync.Mutex
	records []string
}

func (t *transcript) add(r *kgo.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.records = append(t.records, describeRecord(r))
}

func (t *transcript) all() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.records)
}
