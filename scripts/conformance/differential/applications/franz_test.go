package applications

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

type withFranz target

var franzCodecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

func fromFranz(r *kgo.Record) record {
	headers := each(r.Headers, func(h kgo.RecordHeader) header { return header(h) })
	return record{int64(r.Partition), r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, headers}
}

func toFranz(r record) *kgo.Record {
	headers := each(r.headers, func(h header) kgo.RecordHeader { return kgo.RecordHeader(h) })
	return &kgo.Record{Key: r.key, Value: r.value, Timestamp: time.UnixMilli(r.timestamp), Headers: headers}
}

func (l withFranz) open(options ...kgo.Opt) *kgo.Client {
	client, err := newFranz(l.brokers, append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		panic(err) // only for invalid options
	}
	return client
}

func (l withFranz) write(ctx context.Context, codec, ending string, records []record) ([]int64, error) {
	options := []kgo.Opt{kgo.DefaultProduceTopic(l.topic), kgo.ProducerBatchCompression(franzCodecs[codec])}
	if ending != "plain" {
		options = append(options, kgo.TransactionalID(l.topic))
	}
	client := l.open(options...)
	defer client.Close()
	if ending != "plain" {
		if err := client.BeginTransaction(); err != nil {
			return nil, err
		}
	}
	sent := each(records, toFranz)
	err := client.ProduceSync(ctx, sent...).FirstErr()
	if err == nil && ending != "plain" {
		err = client.EndTransaction(ctx, ending == "commit")
	}
	return each(sent, func(r *kgo.Record) int64 { return r.Offset }), err
}

func (l withFranz) read(ctx context.Context, from int64, count int) ([]record, error) {
	client := l.open(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{l.topic: {0: kgo.NewOffset().At(from)}}))
	defer client.Close()
	records, err := pollFranz(ctx, client, count)
	return each(records, fromFranz), err
}

func pollFranz(ctx context.Context, client *kgo.Client, count int) (records []*kgo.Record, err error) {
	for len(records) < count && err == nil {
		fetches := client.PollRecords(ctx, count-len(records))
		records = append(records, fetches.Records()...)
		err = fetches.Err()
	}
	return records, err
}

func (l withFranz) bounds(ctx context.Context) ([]int64, error) {
	admin := kadm.NewClient(l.open())
	defer admin.Close()
	starts, startErr := admin.ListStartOffsets(ctx, l.topic)
	ends, endErr := admin.ListEndOffsets(ctx, l.topic)
	return []int64{starts[l.topic][0].Offset, ends[l.topic][0].Offset}, cmp.Or(startErr, endErr)
}

func (l withFranz) resume(ctx context.Context) ([]record, error) {
	client := l.open(kgo.ConsumerGroup(l.topic), kgo.ConsumeTopics(l.topic), kgo.DisableAutoCommit())
	defer client.Close()
	records, err := pollFranz(ctx, client, 1)
	if err != nil {
		return nil, err
	}
	return each(records, fromFranz), client.CommitRecords(ctx, records...)
}

func (l withFranz) commit(ctx context.Context, offset int64, metadata string) error {
	admin := kadm.NewClient(l.open())
	defer admin.Close()
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: l.topic, At: offset, LeaderEpoch: -1, Metadata: metadata})
	return admin.CommitAllOffsets(ctx, l.topic, offsets)
}

func (l withFranz) committed(ctx context.Context) (int64, string, error) {
	admin := kadm.NewClient(l.open())
	defer admin.Close()
	offsets, err := admin.FetchOffsetsForTopics(ctx, l.topic, l.topic)
	return offsets[l.topic][0].At, offsets[l.topic][0].Metadata, err
}

func (l withFranz) configure(ctx context.Context, name, value string) error {
	admin := kadm.NewClient(l.open())
	defer admin.Close()
	results, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, l.topic)
	if err != nil {
		return err
	}
	return results[0].Err
}

func (l withFranz) setting(ctx context.Context, name string) (string, error) {
	admin := kadm.NewClient(l.open())
	defer admin.Close()
	results, err := admin.DescribeTopicConfigs(ctx, l.topic)
	if err != nil {
		return "", err
	}
	for _, config := range results[0].Configs {
		if config.Key == name {
			return config.MaybeValue(), nil
		}
	}
	return "", results[0].Err
}
