package kafka

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// produce TOPIC/PARTITION RECORD... [by=PRODUCER [skip=N] [epoch=N]]. See newBatch for the records. skip is added to
// the producer's next sequence number, and epoch to its epoch.
func (s *session) produce() []string {
	topic, partition := s.partition(s.step.Arg(0))
	req, batch := kmsg.NewPtrProduceRequest(), s.newBatch(s.argsFrom(1))
	req.Acks = -1
	client, key := s.step.Option("by"), sequenceKey{s.topicID(topic), partition}
	p := s.producers[client]
	if p != nil {
		batch.ProducerID, batch.ProducerEpoch = p.id, s.epochOf(p)
		if batch.ProducerEpoch == p.epoch {
			batch.FirstSequence = p.sequences[key]
		}
		batch.FirstSequence = max(max(batch.FirstSequence, 0)+int32(s.step.Int("skip", 0)), 0)
		req.TransactionID, req.Version = p.transactionalID, p.versionOf(req)
		if p.transactionalID != nil {
			batch.Attributes |= transactionalBit
		}
	}
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: key.topic,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: s.encode(batch)}}}}
	resp, failure := call[*kmsg.ProduceResponse](s, client, s.leader(topic, partition), req)
	if p != nil && failure == nil && len(errorCodes(resp)) == 0 && batch.ProducerEpoch == p.epoch {
		p.sequences[key] = max(p.sequences[key], batch.FirstSequence+batch.NumRecords)
	}
	return s.answer(resp, failure)
}

// leaderEpoch returns the partition's leader epoch plus the option epoch, or -1 without that option.
func (s *session) leaderEpoch(topic string, partition int32) int32 {
	change, ok := s.step.Lookup("epoch")
	for _, p := range s.describeTopic(s.leader(topic, partition), topic).Partitions {
		if ok && p.Partition == partition {
			return p.LeaderEpoch + number[int32](change)
		}
	}
	return -1
}

// fetchSession has the ID of a fetch session, and the epoch of its next request.
type fetchSession struct{ id, epoch int32 }

// fetch TOPIC/PARTITION[@OFFSET]... [epoch=N] [session=true]. The request goes to the leader of the first partition.
// Each partition has its own fetch session, since Flotilla's partitions have different leaders.
func (s *session) fetch() []string {
	req := kmsg.NewPtrFetchRequest()
	for _, word := range s.step.Args() {
		word, offset, _ := strings.Cut(word, "@")
		topic, partition := s.partition(word)
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, number[int64](offset), 1<<22
		p.CurrentLeaderEpoch = s.leaderEpoch(topic, partition)
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: topic, TopicID: s.topicID(topic),
			Partitions: []kmsg.FetchRequestTopicPartition{p}})
	}
	t := first(req.Topics)
	partition := first(t.Partitions).Partition
	to, key := s.leader(t.Topic, partition), fmt.Sprint(t.TopicID, partition)
	if !s.step.Bool("session") {
		return s.request(to, req)
	}
	req.SessionID, req.SessionEpoch = s.fetchSessions[key].id, s.fetchSessions[key].epoch
	resp, failure := call[*kmsg.FetchResponse](s, "", to, req)
	delete(s.fetchSessions, key)
	if resp.SessionID != 0 && len(errorCodes(resp)) == 0 {
		s.fetchSessions[key] = fetchSession{resp.SessionID, req.SessionEpoch + 1}
	}
	return s.answer(resp, failure)
}

// offset TOPIC/PARTITION TIMESTAMP... [epoch=N]
func (s *session) listOffset() []string {
	topic, partition := s.partition(s.step.Arg(0))
	t := kmsg.ListOffsetsRequestTopic{Topic: topic}
	for _, word := range s.argsFrom(1) {
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
			Partition: partition, Timestamp: s.timestamp(word), CurrentLeaderEpoch: s.leaderEpoch(topic, partition),
		})
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{t}
	return s.request(s.leader(topic, partition), req)
}

// trim TOPIC/PARTITION OFFSET
func (s *session) deleteRecords() []string {
	topic, partition := s.partition(s.step.Arg(0))
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: topic,
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: partition, Offset: number[int64](s.step.Arg(1))}}}}
	return s.request(s.leader(topic, partition), req)
}

// epoch-end TOPIC/PARTITION [epoch=N]
func (s *session) epochEnd() []string {
	topic, partition := s.partition(s.step.Arg(0))
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic,
		Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{
			Partition: partition, CurrentLeaderEpoch: -1, LeaderEpoch: s.leaderEpoch(topic, partition),
		}}}}
	return s.request(s.leader(topic, partition), req)
}

// producers TOPIC/PARTITION
func (s *session) describeProducers() []string {
	topic, partition := s.partition(s.step.Arg(0))
	return s.request(s.leader(topic, partition), &kmsg.DescribeProducersRequest{
		Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{partition}}},
	})
}
