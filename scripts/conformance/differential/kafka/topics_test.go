package kafka

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicID returns the ID of the latest topic with a name, even if it is deleted. With stale=true it is the first one's.
func (s *session) topicID(topic string) [16]byte {
	ids := s.topicIDs[topic]
	switch {
	case len(ids) == 0:
		id := [16]byte{15: 1}
		copy(id[:15], "no "+strings.TrimPrefix(topic, s.prefix))
		s.aliases[id] = "none"
		return id
	case s.step.Bool("stale"):
		return ids[0]
	}
	return ids[len(ids)-1]
}

// changed waits until all brokers know of a change to topics, and until their partitions have leaders.
func (s *session) changed(topics []string) {
	s.barrier()
	for _, topic := range topics {
		var id [16]byte
		for _, addr := range s.brokers {
			id = s.describeTopic(at(addr), topic).TopicID
		}
		if id != [16]byte{} && s.aliases[id] == "" {
			s.topicIDs[topic] = append(s.topicIDs[topic], id)
			s.aliases[id] = short(topic) + strings.Repeat("'", len(s.topicIDs[topic])-1)
		}
	}
}

// versions KEY...
func (s *session) apiVersions() []string {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "differential", "1"
	resp, failure := call[*kmsg.ApiVersionsResponse](s, "", s.anyBroker, req)
	if failure != nil || resp.ErrorCode != 0 {
		return s.answer(resp, failure)
	}
	var lines []string
	for _, key := range resp.ApiKeys {
		if name := kmsg.NameForKey(key.ApiKey); slices.Contains(s.step.Args(), name) {
			lines = append(lines, fmt.Sprintf("%s %d-%d", name, key.MinVersion, key.MaxVersion))
		}
	}
	return slices.Sorted(slices.Values(lines))
}

// metadata TOPIC... [id=true]
func (s *session) metadata() []string {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, topic := range s.names(s.step.Args()) {
		t := kmsg.MetadataRequestTopic{Topic: &topic}
		if s.step.Bool("id") {
			t = kmsg.MetadataRequestTopic{TopicID: s.topicID(topic)}
		}
		req.Topics = append(req.Topics, t)
	}
	return s.request(s.anyBroker, req)
}

// partitions TOPIC... [cursor=TOPIC/PARTITION]
func (s *session) describePartitions() []string {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	for _, topic := range s.names(s.step.Args()) {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: topic})
	}
	if cursor, ok := s.step.Lookup("cursor"); ok {
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{}
		req.Cursor.Topic, req.Cursor.Partition = s.partition(cursor)
	}
	return s.request(s.anyBroker, req)
}

// replicas returns the brokers of a partition: "all", "none", "twice" (one broker), or "unknown".
func (s *session) replicas() []int32 {
	all := slices.Sorted(maps.Keys(s.brokers))
	return map[string][]int32{"all": all, "twice": {all[0], all[0]}, "unknown": {99}}[s.step.Option("replicas")]
}

// create TOPIC... [SETTING=VALUE...] [assign=PARTITION,... replicas=KIND]. The answer leaves out default settings.
func (s *session) createTopics() []string {
	req, topics := kmsg.NewPtrCreateTopicsRequest(), s.names(s.step.Args())
	for _, topic := range topics {
		t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: 1, ReplicationFactor: int16(len(s.brokers))}
		for _, p := range list(s.step.Option("assign")) {
			t.NumPartitions, t.ReplicationFactor = -1, -1
			t.ReplicaAssignment = append(t.ReplicaAssignment,
				kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: number[int32](p), Replicas: s.replicas()})
		}
		for _, setting := range s.stepSettings() {
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: setting[0], Value: nullable(setting[1])})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, failure := call[*kmsg.CreateTopicsResponse](s, "", s.anyBroker, req)
	s.changed(topics)
	for i := range resp.Topics {
		resp.Topics[i].Configs = slices.DeleteFunc(resp.Topics[i].Configs, func(c kmsg.CreateTopicsResponseTopicConfig) bool {
			return c.Source != int8(kmsg.ConfigSourceDynamicTopicConfig)
		})
	}
	return s.answer(resp, failure)
}

// delete TOPIC... [id=true|both]
func (s *session) deleteTopics() []string {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames = s.names(s.step.Args())
	for _, topic := range req.TopicNames {
		var t kmsg.DeleteTopicsRequestTopic
		if !s.step.Bool("id") {
			t.Topic = &topic
		}
		if s.step.Option("id") != "" {
			t.TopicID = s.topicID(topic)
		}
		req.Topics = append(req.Topics, t)
	}
	defer s.barrier()
	return s.request(s.anyBroker, req)
}

// grow TOPIC... Count=N [assign=NUMBER replicas=KIND]
func (s *session) createPartitions() []string {
	req, topics := kmsg.NewPtrCreatePartitionsRequest(), s.names(s.step.Args())
	for _, topic := range topics {
		t := kmsg.CreatePartitionsRequestTopic{Topic: topic}
		for range s.step.Int("assign", 0) {
			t.Assignment = append(t.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: s.replicas()})
		}
		req.Topics = append(req.Topics, t)
	}
	defer s.changed(topics)
	return s.request(s.anyBroker, req)
}
