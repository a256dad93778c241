package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// A compacted entry keeps its frame and gains 15 bytes that describe the original batch. Removing a record that is
// smaller than that makes the segment larger. The brokers must survive such a pass and keep the newest values.
func TestCompactionThatGrowsASegment(t *testing.T) {
	t.Parallel()
	c := compactingCluster(t)
	c.CreateTopic("t", 1, 3, "cleanup.policy", "compact", "segment.bytes", "65536")
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	defer cancel()
	producer := kafkaClient(t, c, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce := func(key string, value []byte) {
		if err := producer.ProduceSync(ctx, &kgo.Record{Key: []byte(key), Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	const tiny = 20
	for i := range tiny {
		produce(fmt.Sprint(i%5), fmt.Append(nil, i))
	}
	for _, key := range []string{"a", "b"} { // these seal the segment
		produce(key, make([]byte, 65536))
	}
	awaitCompacted(c, tiny)

	reader := kafkaClient(t, c, kgo.ConsumeTopics("t"))
	want := []string{"0:15", "1:16", "2:17", "3:18", "4:19"}
	var got []string
	for len(got) < len(want) {
		fetches := reader.PollRecords(ctx, len(want)-len(got))
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, fmt.Sprintf("%s:%.8s", r.Key, r.Value)) })
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
