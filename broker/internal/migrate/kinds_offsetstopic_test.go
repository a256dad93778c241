package migrate_test

import (
	"bytes"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// commitRecord reads __consumer_offsets up to the record of a group's offset in the topic of the same name.
func (s *session) commitRecord(name string) *kgo.Record {
	key := (&kmsg.OffsetCommitKey{Version: 1, Group: name, Topic: name}).AppendTo(nil)
	reader := s.kafkaClient(kgo.ConsumeTopics("__consumer_offsets"))
	defer reader.Close()
	for {
		fetches := reader.PollFetches(s.ctx)
		ok(s, fetches.Err())
		for _, r := range fetches.Records() {
			if bytes.Equal(r.Key, key) {
				return r
			}
		}
	}
}

func describeRecord(r *kgo.Record) string {
	return fmt.Sprintf("%d/%d: %x", r.Partition, r.Offset, r.Value)
}

// writeOffsetsTopic reads the record of a commit, and stores its position and value in the topic.
func writeOffsetsTopic(s *session, name string) {
	s.createTopic(name, nil)
	s.commit(name, name, 0, 1)
	s.produceValues(name, describeRecord(s.commitRecord(name)))
}

func checkOffsetsTopic(s *session, name string) {
	equal(s, "record of the commit", describeRecord(s.commitRecord(name)), valuesOf(s.read(name, 0, false))[0])
}
