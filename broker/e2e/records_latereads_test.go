package e2e

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// TestSlowReadHoldsUpNobody: a fetch of two partitions returns the records of one while the disk does not give those of
// the other. A later fetch returns them once the disk has.
func TestSlowReadHoldsUpNobody(t *testing.T) {
	t.Parallel()
	disk := vfs.NewFaulty(vfs.OS())
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Seams.PartitionFS, cfg.Memory.TailCacheBytes = disk, 1
	}})
	c.CreateTopic("t", 2, 1)
	for p := range int32(2) {
		c.Produce("t", p, strings.Repeat("x", 64<<10)) // more than stays in memory
		c.Produce("t", p, "y")
	}
	for name, frontEnd := range map[string]func(*testing.T, *brokertest.Cluster) (fetch func() []int32){
		"Kafka": fetchByKafka, "gRPC": fetchByGRPC,
	} {
		t.Run(name, func(t *testing.T) {
			fetch := frontEnd(t, c)
			until := make(chan struct{})
			disk.Add(vfs.Rule{Op: vfs.OpRead, Glob: "*.log", Times: 1, Until: until})
			defer disk.Clear()
			first := fetch()
			if len(first) != 1 || disk.Hits() != 1 {
				t.Errorf("while one of two reads waits for the disk, records of the partitions %v came; %d reads wait", first,
					disk.Hits())
			}
			close(until)
			if second := fetch(); len(first) == 1 && (len(second) != 1 || second[0] == first[0]) {
				t.Errorf("records of the partitions %v came first, then of %v", first, second)
			}
		})
	}
}

// fetchByKafka returns what fetches the first records of those partitions of which there were none yet, and tells which
// partitions they are of.
func fetchByKafka(_ *testing.T, c *brokertest.Cluster) func() []int32 {
	offsets := map[int32]int64{0: 0, 1: 0}
	return func() (got []int32) {
		for len(got) == 0 {
			req := kmsg.NewPtrFetchRequest()
			req.Version, req.MinBytes, req.MaxBytes, req.MaxWaitMillis, req.SessionEpoch = 12, 1, 1<<20, 10_000, -1
			topic := kmsg.NewFetchRequestTopic()
			topic.Topic = "t"
			for i, offset := range offsets {
				p := kmsg.NewFetchRequestTopicPartition()
				p.Partition, p.FetchOffset, p.PartitionMaxBytes = i, offset, 1
				topic.Partitions = append(topic.Partitions, p)
			}
			req.Topics = append(req.Topics, topic)
			for _, p := range brokertest.AskKafka[*kmsg.FetchResponse](c, 1, req).Topics[0].Partitions {
				if len(p.RecordBatches) > 0 {
					got = append(got, p.Partition)
					offsets[p.Partition] = 2
				}
			}
		}
		return got
	}
}

// fetchByGRPC is fetchByKafka for a stream.
func fetchByGRPC(t *testing.T, c *brokertest.Cluster) func() []int32 {
	ctx, cancel := c.Context()
	t.Cleanup(cancel)
	stream, err := pb.NewLogClient(c.Conn(1)).Fetch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	first := true
	return func() (got []int32) {
		if first {
			first = false
			m := &pb.FetchRequest{CreditBytes: 1 << 20,
				Add: []*pb.FetchPartition{{Topic: "t", MaxBytes: 1}, {Topic: "t", Partition: 1, MaxBytes: 1}}}
			if err := stream.Send(m); err != nil {
				t.Fatal(err)
			}
		}
		for len(got) == 0 {
			m, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range m.Partitions {
				if len(p.Batches) > 64<<10 {
					got = append(got, p.Partition)
				}
			}
		}
		return got
	}
}
