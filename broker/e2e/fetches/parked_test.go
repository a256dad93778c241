package fetches

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// idleMs is a wait after which the partitions of a consumer are parked.
const idleMs = 150

const responseBytes = 64 << 10

// session is a Kafka fetch session at broker 1.
type session struct {
	suite
	topic     string
	id, epoch int32
}

// next returns what a fetch tells. offsets has the new positions, by partition.
func (s *session) next(waitMs int32, offsets map[int32]int64) (told string) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 12, 1, responseBytes, waitMs
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	for partition, offset := range offsets {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
		topic := kmsg.FetchRequestTopic{Topic: s.topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}
		req.Topics = append(req.Topics, topic)
	}
	resp := brokertest.AskKafka[*kmsg.FetchResponse](s.c, 1, req)
	if resp.ErrorCode != 0 {
		s.Fatalf("the fetch has error %d", resp.ErrorCode)
	}
	s.id, s.epoch = resp.SessionID, s.epoch+1
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				told += fmt.Sprintf("%d failed;", p.Partition)
			} else {
				told += fmt.Sprintf("%d has %d to %d;", p.Partition, p.LogStartOffset, p.HighWatermark)
			}
		}
	}
	return told
}

func (s *session) expect(waitMs int32, offsets map[int32]int64, want string) {
	s.Helper()
	if got := s.next(waitMs, offsets); got != want {
		s.Fatalf("the fetch tells %q, want %q", got, want)
	}
}

func testParkedSession(st suite) {
	s := &session{suite: st, topic: "parked"}
	s.c.CreateTopic(s.topic, 2, 1)
	s.c.Produce(s.topic, 0, "a")
	s.c.Produce(s.topic, 1, "a")
	s.next(0, map[int32]int64{0: 1, 1: 1})

	s.expect(idleMs, nil, "")
	s.c.Produce(s.topic, 1, "between two fetches")
	s.expect(0, nil, "1 has 0 to 2;")

	s.expect(idleMs, map[int32]int64{1: 2}, "")
	told := make(chan string)
	go func() { told <- s.next(int32(brokertest.Patience.Milliseconds()), nil) }()
	s.c.Produce(s.topic, 0, "during a fetch")
	if got := <-told; got != "0 has 0 to 2;" {
		s.Fatalf("the waiting fetch tells %q", got)
	}

	s.expect(idleMs, map[int32]int64{0: 2}, "")
	if _, err := s.c.Broker(1).DeleteRecords(s.Context(), api.TopicPartition{Topic: s.topic}, 1); err != nil {
		s.Fatal(err)
	}
	s.expect(idleMs, nil, "0 has 1 to 2;")

	s.expect(idleMs, map[int32]int64{1: -1}, "1 failed;")
	s.expect(0, nil, "1 failed;")
	s.expect(0, map[int32]int64{1: 2}, "1 has 0 to 2;")

	s.expect(idleMs, nil, "")
	if err := s.c.Broker(1).DeleteTopic(s.Context(), api.DeleteTopicRequest{Name: s.topic}); err != nil {
		s.Fatal(err)
	}
	if got := s.next(0, nil); got != "0 failed;1 failed;" && got != "1 failed;0 failed;" {
		s.Fatalf("after the deletion, the fetch tells %q", got)
	}
}

// A batch that exceeds the limit of a response is returned only as the first. Partitions that were served since must
// not overtake it when they return from being parked.
func testParkedOrder(st suite) {
	s := &session{suite: st, topic: "ordered"}
	s.c.CreateTopic(s.topic, 3, 1)
	for partition := range int32(3) {
		s.c.Produce(s.topic, partition, "a")
	}
	for partition := range int32(3) { // each is served once, in this order
		s.next(0, map[int32]int64{partition: 0})
		s.next(0, map[int32]int64{partition: 1})
	}
	s.expect(idleMs, nil, "")
	s.c.Produce(s.topic, 1, strings.Repeat("x", responseBytes))
	s.c.Produce(s.topic, 0, "b")
	s.expect(0, nil, "0 has 0 to 2;1 has 0 to 2;")
	s.c.Produce(s.topic, 2, "b")
	s.expect(0, map[int32]int64{0: 2}, "1 has 0 to 2;2 has 0 to 2;")
}

func testParkedStream(s suite) {
	const topic = "streamed"
	s.c.CreateTopic(topic, 2, 1)
	s.c.Produce(topic, 0, "a")
	s.c.Produce(topic, 1, "a")
	ctx, cancel := s.c.Context()
	defer cancel()
	stream, err := pb.NewLogClient(s.c.Conn(1)).Fetch(ctx)
	if err == nil {
		err = stream.Send(&pb.FetchRequest{CreditBytes: 1 << 30, MaxWaitMs: 20,
			Add: []*pb.FetchPartition{{Topic: topic, Partition: 0}, {Topic: topic, Partition: 1}}})
	}
	if err != nil {
		s.Fatal(err)
	}
	ends := map[int32]int64{}
	await := func(partition int32, end int64) {
		for ends[partition] < end {
			resp, err := stream.Recv()
			if err != nil {
				s.Fatalf("partition %d is at %d of %d: %v", partition, ends[partition], end, err)
			}
			for _, p := range resp.GetPartitions() {
				ends[p.GetPartition()] = p.GetNextOffset()
			}
		}
	}
	await(0, 1)
	await(1, 1)
	for round := range int64(4) {
		idle := &session{suite: s, topic: topic, epoch: -1}
		idle.next(idleMs, map[int32]int64{0: ends[0]}) // the stream parks both partitions meanwhile
		partition := int32(round % 2)
		await(partition, s.c.Produce(topic, partition, "b")+1)
	}
}
