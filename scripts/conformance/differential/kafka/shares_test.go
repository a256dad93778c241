package kafka

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// acknowledgements are the types of acknowledgement, in the order of their numbers.
var acknowledgements = []string{"gap", "accept", "release", "reject", "renew", "unknown"}

// share-beat GROUP MEMBER [TOPIC...]. Kafka assigns a partition some heartbeats after the subscription, when it has
// initialized the partition's state. The step therefore repeats the heartbeat until the member has a partition of each
// existing topic, and shows the latest assignment.
func (s *session) shareHeartbeat() []string {
	m, to := s.stepMember()
	s.chooseID(m, "share")
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: m.group, MemberID: m.id, MemberEpoch: s.generationOf(m)}
	existing := 0
	for _, topic := range s.names(s.argsFrom(2)) {
		req.SubscribedTopicNames = append(req.SubscribedTopicNames, topic)
		existing += min(len(s.describeTopic(s.anyBroker, topic).Partitions), 1)
	}
	resp, failure := call[*kmsg.ShareGroupHeartbeatResponse](s, m.client, to, req)
	s.await(func() bool {
		assigned := resp.Assignment
		if resp.MemberEpoch <= 0 || existing == 0 || assigned != nil && len(assigned.TopicPartitions) == existing {
			return true
		}
		req.MemberEpoch = resp.MemberEpoch
		resp = ask[*kmsg.ShareGroupHeartbeatResponse](s, to, req)
		return false
	})
	m.generation = max(resp.MemberEpoch, 0)
	return s.answer(resp, failure)
}

// shareRequest has what ShareFetch and ShareAcknowledge have in common. A member has a connection and a share session
// for each partition, since Flotilla's partitions have different leaders.
type shareRequest struct {
	*member
	link      string
	to        route
	topicID   [16]byte
	partition int32
	batches   []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch
	renews    bool
}

// stepShare parses GROUP MEMBER TOPIC/PARTITION [TYPE,...:FIRST[-LAST]...].
func (s *session) stepShare() shareRequest {
	m, _ := s.stepMember()
	s.chooseID(m, "share")
	topic, partition := s.partition(s.step.Arg(2))
	r := shareRequest{member: m, link: m.client + " " + s.step.Arg(2), to: s.leader(topic, partition),
		topicID: s.topicID(topic), partition: partition}
	for _, word := range s.argsFrom(3) {
		types, offsets, _ := strings.Cut(word, ":")
		from, to, ranged := strings.Cut(offsets, "-")
		if !ranged {
			to = from
		}
		b := kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: number[int64](from),
			LastOffset: number[int64](to)}
		for _, name := range list(types) {
			b.AcknowledgeTypes = append(b.AcknowledgeTypes, int8(slices.Index(acknowledgements, name)))
			r.renews = r.renews || name == "renew"
		}
		r.batches = append(r.batches, b)
	}
	return r
}

// advance notes the epoch of the session's next request.
func (r shareRequest) advance(epoch int32, code int16) {
	if code == 0 {
		r.sessionEpochs[r.link] = epoch + 1
	}
}

// acquire GROUP MEMBER TOPIC/PARTITION [ACKNOWLEDGEMENT...]. After the response, the answer lists the records that a
// client passes on: those that are acquired, each with its delivery count.
func (s *session) shareFetch() []string {
	r := s.stepShare()
	wait := 3 * s.step.Quiet()
	if want, ok := s.step.Expected(); ok && len(want) > 1 {
		wait = s.step.Patience()
	}
	req := &kmsg.ShareFetchRequest{GroupID: &r.group, MemberID: &r.id, ShareSessionEpoch: r.sessionEpochs[r.link],
		MaxWaitMillis: int32(wait.Milliseconds()), MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 100, BatchSize: 100,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: r.topicID,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: r.partition, AcknowledgementBatches: r.batches}}}}}
	resp, failure := call[*kmsg.ShareFetchResponse](s, r.link, r.to, req)
	r.advance(req.ShareSessionEpoch, resp.ErrorCode)
	var records []string
	if t := first(resp.Topics); len(t.Partitions) > 0 {
		p := &t.Partitions[0]
		records = s.acquired(p)
		p.Records, p.AcquiredRecords = nil, nil
		if p.ErrorCode == 0 && p.AcknowledgeErrorCode == 0 && len(r.batches) == 0 {
			resp.Topics = nil // a response may leave out a partition about which it has nothing to say
		}
	}
	return append(s.answer(resp, failure), records...)
}

func (s *session) acquired(p *kmsg.ShareFetchResponseTopicPartition) (lines []string) {
	eachBatch(p.Records, func(b kmsg.RecordBatch, records []kmsg.Record) {
		for _, r := range records {
			offset := b.FirstOffset + int64(r.OffsetDelta)
			for _, a := range p.AcquiredRecords {
				if a.FirstOffset <= offset && offset <= a.LastOffset && b.Attributes&controlBit == 0 {
					lines = append(lines, fmt.Sprintf("%s flags=%#x delivery %d", s.recordText(b, r),
						b.Attributes&appendTimeBit, a.DeliveryCount))
				}
			}
		}
	})
	return lines
}

// ack GROUP MEMBER TOPIC/PARTITION ACKNOWLEDGEMENT...
func (s *session) shareAcknowledge() []string {
	r := s.stepShare()
	p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: r.partition}
	for _, b := range r.batches {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch(b))
	}
	req := &kmsg.ShareAcknowledgeRequest{GroupID: &r.group, MemberID: &r.id, ShareSessionEpoch: r.sessionEpochs[r.link],
		IsRenewAck: r.renews, Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: r.topicID,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}}}
	resp, failure := call[*kmsg.ShareAcknowledgeResponse](s, r.link, r.to, req)
	r.advance(req.ShareSessionEpoch, resp.ErrorCode)
	return s.answer(resp, failure)
}

// describe-share GROUP
func (s *session) describeShare() []string {
	group, to := s.group(s.step.Arg(0))
	return s.request(to, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}})
}

// share-offsets GROUP [TOPIC/PARTITION...]
func (s *session) shareOffsets() []string {
	group, to := s.group(s.step.Arg(0))
	g := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: group}
	for _, word := range s.argsFrom(1) {
		topic, partition := s.partition(word)
		g.Topics = append(g.Topics,
			kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: topic, Partitions: []int32{partition}})
	}
	return s.step.Settle(func() []string {
		return s.request(to, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{g}})
	})
}

// share-seek GROUP TOPIC/PARTITION@OFFSET
func (s *session) alterShareOffsets() []string {
	group, to := s.group(s.step.Arg(0))
	topic, partition, offset := s.position(s.step.Arg(1))
	return s.request(to, &kmsg.AlterShareGroupOffsetsRequest{GroupID: group,
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: topic,
			Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: offset}}}}})
}

// share-forget GROUP TOPIC
func (s *session) deleteShareOffsets() []string {
	group, to := s.group(s.step.Arg(0))
	return s.request(to, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group,
		Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: s.name(s.step.Arg(1))}}})
}
