package kafka

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// dead-letters TOPIC lists the records of a dead-letter topic, which the server writes in the background and in any
// order.
func (s *session) deadLetters() []string {
	topic := s.name(s.step.Arg(0))
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.PartitionMaxBytes = 1 << 22
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: s.topicID(topic), Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return s.step.Settle(func() (lines []string) {
		resp := ask[*kmsg.FetchResponse](s, s.leader(topic, 0), req)
		eachBatch(first(first(resp.Topics).Partitions).RecordBatches, func(b kmsg.RecordBatch, records []kmsg.Record) {
			for _, r := range records {
				r.Headers = slices.DeleteFunc(r.Headers, func(h kmsg.Header) bool {
					locates := strings.HasPrefix(h.Key, "__dlq.errors.") && h.Key != "__dlq.errors.message"
					return !locates && !s.step.Bool("exact") // see the kept difference dead-letter-headers
				})
				slices.SortStableFunc(r.Headers, func(a, b kmsg.Header) int { return cmp.Compare(a.Key, b.Key) })
				_, text, _ := strings.Cut(s.recordText(b, r), ":")
				lines = append(lines, strings.ReplaceAll(text, s.prefix, ""))
			}
		})
		slices.Sort(lines)
		return lines
	})
}
