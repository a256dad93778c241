package migrate_test

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// writeCommitRetention commits with a retention time, which is longer than the broker's.
func writeCommitRetention(s *session, name string) {
	s.createTopic(name, nil)
	req := kmsg.OffsetCommitRequest{Group: name, Generation: -1, RetentionTimeMillis: 5 * century.Milliseconds(),
		Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 3}}},
		}}
	resp := try(req.RequestWith(s.ctx, s.kafkaClient(kgo.MaxVersions(kversion.V2_0_0())))).must(s)
	ok(s, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

func checkCommitRetention(s *session, name string) {
	equal(s, "offset", s.committed(name, name, 0).Offset, 3)
}
