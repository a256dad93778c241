package kafka

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// CreateTopics, versions 0 to 7. v1: validate only, messages; v4: -1 means the cluster's default; v5: flexible, the
// created topic in the response; v7: topic IDs. A request has the numbers of partitions and replicas, or names the
// brokers of each partition.

func (s *service) createTopics(ctx context.Context, r *request, req *kmsg.CreateTopicsRequest) reply {
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	count := map[string]int{}
	for _, t := range req.Topics {
		count[t.Topic]++
	}
	req.Topics = onceBy(req.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic })
	before := s.topicsNamed(slices.Collect(maps.Keys(count)))
	resp.Topics = changeTopics(s, r, req.TimeoutMillis, len(req.Topics),
		func(ctx context.Context, i int) kmsg.CreateTopicsResponseTopic {
			in := &req.Topics[i]
			if count[in.Topic] > 1 {
				return createdTopic(in.Topic, api.TopicDescription{}, api.Errorf(api.CodeInvalidRequest, topicTwice))
			}
			d, err := s.createTopic(ctx, in, req.ValidateOnly)
			return asSpelled(createdTopic(in.Topic, d, err), in)
		}, func(i int) kmsg.CreateTopicsResponseTopic {
			in := &req.Topics[i]
			now := s.topicsNamed([]string{in.Topic})[in.Topic]
			if req.ValidateOnly || len(before[in.Topic].Partitions) > 0 || len(now.Partitions) == 0 {
				return createdTopic(in.Topic, api.TopicDescription{}, api.Errorf(api.CodeRequestTimedOut, tooLate))
			}
			return asSpelled(s.electingTopic(ctx, now), in)
		})
	for i, t := range resp.Topics {
		if t.ErrorCode == errNone && !s.may(api.OpDescribeConfigs, api.ResourceTopic, t.Topic) {
			resp.Topics[i] = withoutSettings(t)
		}
	}
	return resp
}

// withoutSettings is the answer for a client that has created a topic, and may not describe its settings (KIP-525).
func withoutSettings(t kmsg.CreateTopicsResponseTopic) kmsg.CreateTopicsResponseTopic {
	out := kmsg.NewCreateTopicsResponseTopic()
	out.Topic, out.TopicID, out.ConfigErrorCode = t.Topic, t.TopicID, errTopicAuthorizationFailed
	return out
}

// electingTopic is the answer for a topic that has been created, and still waits for its leaders when the client's time
// is up. That is a success, because Kafka does not wait for leaders at all.
func (s *service) electingTopic(ctx context.Context, t api.TopicMetadata) kmsg.CreateTopicsResponseTopic {
	settings, err := s.broker.TopicSettings(ctx, t.Name)
	out := createdTopic(t.Name, api.TopicDescription{ID: t.ID, Settings: settings}, nil)
	out.NumPartitions, out.ReplicationFactor = int32(len(t.Partitions)), int16(len(t.Partitions[0].Replicas))
	out.ConfigErrorCode = codeOf(err, admin)
	return out
}

func (s *service) createTopic(
	ctx context.Context, in *kmsg.CreateTopicsRequestTopic, validateOnly bool,
) (api.TopicDescription, error) {
	create, err := creation(in)
	if err != nil {
		// As in Kafka, the name and the settings are checked before the numbers of partitions and replicas.
		_, earlier := s.broker.CreateTopic(ctx,
			api.CreateTopicRequest{Name: in.Topic, Partitions: 1, Settings: create.Settings, ValidateOnly: true})
		if code := codeOf(earlier, admin); code == errInvalidTopic || code == errTopicAlreadyExists ||
			code == errInvalidConfig {
			err = earlier
		}
		return api.TopicDescription{}, err
	}
	create.ValidateOnly = validateOnly
	d, err := s.broker.CreateTopic(ctx, create)
	if err == nil && !validateOnly {
		err = errLeaderless(&d)
	}
	if err == nil && validateOnly { // Kafka answers with an ID that no topic will have
		_, _ = rand.Read(d.ID[:]) // never fails
	}
	return d, err
}

// creation turns a topic of the request into a request to the broker.
func creation(in *kmsg.CreateTopicsRequestTopic) (api.CreateTopicRequest, error) {
	create := api.CreateTopicRequest{Name: in.Topic, Settings: map[string]string{}}
	for _, c := range in.Configs {
		if c.Value == nil {
			return create, api.Errorf(api.CodeInvalidConfig, "%s has no value", c.Name)
		}
		create.Settings[c.Name] = *c.Value
	}
	byHand := len(in.ReplicaAssignment) > 0
	switch {
	case in.Topic == "__cluster_metadata":
		return create, api.Errorf(api.CodeInvalidRequest, "Kafka reserves the name %s", in.Topic)
	case byHand && (in.NumPartitions != -1 || in.ReplicationFactor != -1):
		return create, api.Errorf(api.CodeInvalidRequest,
			"with a manual replica assignment, the partition count and replication factor must be -1")
	case !byHand && (in.ReplicationFactor == 0 || in.ReplicationFactor < -1):
		return create, api.Errorf(api.CodeInvalidReplicationFactor, "the replication factor must be at least 1")
	case !byHand && (in.NumPartitions == 0 || in.NumPartitions < -1):
		return create, api.Errorf(api.CodeInvalidPartitions, "a topic must have at least one partition")
	case in.NumPartitions > partitionsAtOnce:
		return create, errTooManyPartitions()
	}
	create.Partitions, create.ReplicationFactor = max(in.NumPartitions, 0), max(in.ReplicationFactor, 0)
	if byHand {
		var ok bool
		if create.Assignment, ok = assignmentOf(in.ReplicaAssignment); !ok {
			return create, api.Errorf(api.CodeInvalidReplicaAssignment,
				"the replica assignment must list each partition once, consecutively from 0")
		}
	}
	return create, nil
}

func createdTopic(name string, d api.TopicDescription, err error) kmsg.CreateTopicsResponseTopic {
	out := kmsg.NewCreateTopicsResponseTopic()
	out.Topic = name
	if err != nil {
		out.ErrorCode, out.ErrorMessage = codeOf(err, admin), messageOf(err)
		return out
	}
	out.TopicID, out.NumPartitions, out.ReplicationFactor = d.ID, int32(len(d.Partitions)), d.ReplicationFactor
	for _, c := range d.Settings {
		e := kmsg.NewCreateTopicsResponseTopicConfig()
		e.Name, e.Value, e.Source = c.Key, text(c.Value), int8(configSources[c.Source])
		out.Configs = append(out.Configs, e)
	}
	return out
}

// asSpelled repeats the request's settings as the client has written them. Only DescribeConfigs normalizes them.
func asSpelled(out kmsg.CreateTopicsResponseTopic, in *kmsg.CreateTopicsRequestTopic) kmsg.CreateTopicsResponseTopic {
	spelled := map[string]*string{}
	for _, c := range in.Configs {
		spelled[c.Name] = c.Value
	}
	for i, c := range out.Configs {
		out.Configs[i].Value = cmp.Or(spelled[c.Name], c.Value)
	}
	return out
}

// assignmentOf returns the brokers by partition. It returns false unless the partitions are 0 to n-1, each once.
func assignmentOf(list []kmsg.CreateTopicsRequestTopicReplicaAssignment) ([][]api.BrokerID, bool) {
	out := make([][]api.BrokerID, len(list))
	for _, a := range list {
		if a.Partition < 0 || int(a.Partition) >= len(out) || out[a.Partition] != nil {
			return nil, false
		}
		out[a.Partition] = brokerIDs(a.Replicas) // not nil
	}
	return out, true
}

// partitionsAtOnce is how many partitions Kafka creates with one request, and the most that a topic has here.
const partitionsAtOnce = 10_000

func errTooManyPartitions() error {
	return api.Errorf(api.CodePolicyViolation, "a topic has at most %d partitions", partitionsAtOnce)
}
