package mirroring

import (
	"crypto/rand"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// BenchmarkMirror copies between two Flotilla brokers, so that only the copier differs. Throughput is that of a backlog
// on loopback. Lag is the time from a send to the source until a consumer of the target has the record, over the wan.
func BenchmarkMirror(b *testing.B) {
	for _, c := range []struct {
		name  string
		start copier
	}{{"flotilla", startMirror}, {"mirrormaker2", startMirrorMaker}} {
		b.Run(c.name+"/throughput", func(b *testing.B) { throughput(b, c.start) })
		b.Run(c.name+"/lag", func(b *testing.B) { lag(b, c.start) })
	}
}

type copier func(b *testing.B, source string, target *region)

func startMirror(b *testing.B, source string, target *region) {
	_, err := target.try("mirror create bench --topics orders --source " + source)
	check(b, err)
}

// startMirrorMaker raises the producer's batch size, which otherwise limits the throughput.
func startMirrorMaker(b *testing.B, source string, target *region) {
	lines := []string{"clusters=a,b", "a.bootstrap.servers=" + source, "b.bootstrap.servers=" + target.KafkaAddrs()[0],
		"a->b.enabled=true", "a->b.topics=orders", "plugin.discovery=service_load", "emit.heartbeats.enabled=false",
		"replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
		"b.producer.batch.size=524288", "offset.storage.partitions=1", "status.storage.partitions=1"}
	for _, topic := range []string{"", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.",
		"config.storage.", "offset.storage.", "status.storage."} {
		lines = append(lines, topic+"replication.factor=1")
	}
	background(b, java(b, "connect", "org.apache.kafka.connect.mirror.MirrorMaker", properties(b, lines...)))
}

func pair(b *testing.B) (source, target *region, producer, consumer *kgo.Client) {
	source, target = startRegion(b, 1, &wan{}), startRegion(b, 1, &wan{})
	_, err := source.try("topic create orders --partitions 3")
	check(b, err)
	return source, target, connect(b, source.KafkaAddrs(), kgo.ProducerBatchCompression(kgo.NoCompression())),
		connect(b, target.KafkaAddrs(), kgo.ConsumeTopics("orders"), kgo.MetadataMaxAge(100*time.Millisecond))
}

func throughput(b *testing.B, start copier) {
	const records, warmUp, step, size = 4_000_000, 3_000_000, 500_000, 1000
	source, target, producer, consumer := pair(b)
	value := make([]byte, size)
	_, _ = rand.Read(value)
	for i := range int32(records) {
		producer.Produce(b.Context(), &kgo.Record{Topic: "orders", Partition: i % partitions, Value: value}, nil)
	}
	check(b, producer.Flush(b.Context()))
	start(b, source.KafkaAddrs()[0], target)
	var began time.Time
	n, last := 0, time.Now()
	for n < records {
		consume(b, consumer, func(*kgo.Record) bool {
			n++
			if n == warmUp {
				began = time.Now()
			}
			return n%step == 0
		})
		b.Logf("%.0f MB/s", step*size/1e6/time.Since(last).Seconds()) // shows whether the warm-up is long enough
		last = time.Now()
	}
	b.ReportMetric((records-warmUp)*size/1e6/time.Since(began).Seconds(), "MB/s")
}

func lag(b *testing.B, start copier) {
	source, target, producer, consumer := pair(b)
	start(b, source.remote, target)
	ctx, began := b.Context(), time.Now()
	go func() {
		for i, tick := int32(0), time.Tick(2*time.Millisecond); ctx.Err() == nil; i++ {
			<-tick
			sent := strconv.AppendInt(nil, int64(time.Since(began)), 10)
			producer.Produce(ctx, &kgo.Record{Topic: "orders", Partition: i % partitions, Value: sent}, nil)
		}
	}()
	consume(b, consumer, func(*kgo.Record) bool { return true })
	warm := time.Since(began) + 20*time.Second
	var lags []time.Duration
	consume(b, consumer, func(r *kgo.Record) bool {
		sent, err := strconv.ParseInt(string(r.Value), 10, 64)
		check(b, err)
		if time.Duration(sent) > warm {
			lags = append(lags, time.Since(began)-time.Duration(sent))
		}
		return len(lags) >= 2000
	})
	slices.Sort(lags)
	b.ReportMetric(lags[len(lags)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(lags[len(lags)*99/100].Seconds()*1000, "p99-ms")
}
