package migrate_test

import (
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// resumedAt is the sequence number of the producer's first batch.
const resumedAt = 7

func writeResumed(s *session, name string) {
	s.createTopic(name, nil)
	equal(s, "error code", s.produceByKafka(name, s.newProducerID(), resumedAt).ErrorCode, 0)
}

func checkResumed(s *session, name string) {
	id := try(strconv.ParseInt(valuesOf(s.read(name, 0, false))[0], 10, 64)).must(s)
	equal(s, "error code of an overtaken batch", s.produceByKafka(name, id, resumedAt-1).ErrorCode,
		kerr.OutOfOrderSequenceNumber.Code)
	equal(s, "offset of a retry", s.produceByKafka(name, id, resumedAt).BaseOffset, 0)
	equal(s, "offset of the next batch", s.produceByKafka(name, id, resumedAt+1).BaseOffset, 1)
}

// produceByKafka sends one record, whose value is the producer's ID.
func (s *session) produceByKafka(topic string, id int64, sequence int32) kmsg.ProduceResponseTopicPartition {
	describe := kmsg.NewPtrMetadataRequest()
	describe.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: try(describe.RequestWith(s.ctx, s.kafka)).must(s).Topics[0].TopicID,
		Partitions: []kmsg.ProduceRequestTopicPartition{
			{Records: recordtest.Strings([]string{fmt.Sprint(id)}, recordtest.Producer(id, 0, sequence))}},
	}}
	return try(req.RequestWith(s.ctx, s.kafka)).must(s).Topics[0].Partitions[0]
}
