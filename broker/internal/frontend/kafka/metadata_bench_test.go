package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// BenchmarkMetadataOfAllTopics converts and encodes 10,000 topics of 10 partitions on 100 brokers.
func BenchmarkMetadataOfAllTopics(b *testing.B) {
	topics, alive := make([]api.TopicMetadata, 10_000), map[api.BrokerID]bool{}
	for i := range 100_000 {
		t, id := &topics[i/10], api.BrokerID(i%100)
		replicas := []api.BrokerID{id, (id + 1) % 100, (id + 2) % 100}
		t.Name, alive[id] = fmt.Sprint("topic-", i/10), true
		t.Partitions = append(t.Partitions,
			api.PartitionMetadata{Partition: int32(i % 10), Leader: id, Replicas: replicas, InSync: replicas})
	}
	b.ReportAllocs()
	size := 0
	for b.Loop() {
		resp := kmsg.MetadataResponse{Version: 12}
		for _, t := range topics {
			resp.Topics = append(resp.Topics, toTopic(t, alive, true))
		}
		size = len(resp.AppendTo(nil))
	}
	b.ReportMetric(float64(size), "bytes/response")
}
