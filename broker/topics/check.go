package topics

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// alwaysReserved are refused even if Config.Reserved is empty, as it is in programs that predate that field.
var alwaysReserved = append([]string{coordinators.Topic}, topicrules.ReservedNames...)

func (ts *Topics) reserved(name string) bool {
	return slices.Contains(alwaysReserved, name) || slices.Contains(ts.cfg.Reserved, name)
}

// checkNewTopic refuses what cannot be, and fills in defaults.
func (ts *Topics) checkNewTopic(req *api.CreateTopicRequest) error {
	if err := metadata.ValidateTopicName(req.Name); err != nil {
		return err
	}
	s := ts.route.Metadata.Latest()
	// before all that may be wrong with the rest, as in Kafka: tools create topics to be sure that they are there
	if s.Topic(req.Name) != nil {
		return api.Errorf(api.CodeTopicAlreadyExists, "topic %q already exists", req.Name)
	}
	if ts.reserved(tenancy.Local(req.Name)) {
		return api.Errorf(api.CodeInvalidTopic, "topic %q is internal: choose another name", req.Name)
	}
	if other := s.Colliding(req.Name); other != "" && !req.AllowCollision {
		return api.Errorf(api.CodeInvalidTopic,
			"topic %q collides with topic %q: Kafka's metrics do not distinguish '.' and '_'", req.Name, other)
	}
	var err error
	if req.Settings, err = metadata.StoredSettings(req.Settings, ts.route.Metadata.Level()); err != nil {
		return err
	}
	if err := ts.checkSettings(req.Settings); err != nil {
		return err
	}
	if err := checkDeadLetters(s, req.Name, req.Settings); err != nil {
		return err
	}
	if err := ts.checkSpace(req.Name); err != nil {
		return err
	}
	if req.Assignment != nil {
		if err := ts.checkByHand(req); err != nil {
			return err
		}
		return metadata.CheckTogether(req.Settings, int(req.ReplicationFactor))
	}
	if req.Partitions == 0 {
		req.Partitions = ts.cfg.Partitions()
	}
	if req.Partitions < 0 || req.Partitions > maxPartitions {
		return api.Errorf(api.CodeInvalidPartitions, "%d partitions: a topic has from 1 to %d", req.Partitions, maxPartitions)
	}
	if req.ReplicationFactor < 0 {
		return api.Errorf(api.CodeInvalidReplicationFactor, "replication factor %d: it must be at least 1",
			req.ReplicationFactor)
	}
	if req.ReplicationFactor == 0 {
		req.ReplicationFactor = ts.cfg.ReplicationFactor()
	}
	return metadata.CheckTogether(req.Settings, int(req.ReplicationFactor))
}

// checkByHand checks an operator's assignment, and counts it.
func (ts *Topics) checkByHand(req *api.CreateTopicRequest) error {
	if req.Partitions != 0 || req.ReplicationFactor != 0 {
		return api.Errorf(api.CodeInvalidRequest,
			"topic %q: specify either a replica assignment or a partition count and replication factor, not both",
			req.Name)
	}
	if n := len(req.Assignment); n == 0 || n > maxPartitions {
		return api.Errorf(api.CodeInvalidPartitions, "%d partitions: a topic has from 1 to %d", n, maxPartitions)
	}
	req.Partitions, req.ReplicationFactor = int32(len(req.Assignment)), int16(len(req.Assignment[0]))
	return ts.checkAssignment(req.Name, 0, req.ReplicationFactor, req.Assignment)
}

// checkAssignment refuses an operator's assignment of partitions from first on that cannot be:
// CodeInvalidReplicaAssignment.
func (ts *Topics) checkAssignment(topic string, first int, rf int16, assignment [][]api.BrokerID) error {
	for i, brokers := range assignment {
		name := topic + "/" + strconv.Itoa(first+i)
		if len(brokers) == 0 || len(brokers) != int(rf) {
			return api.Errorf(api.CodeInvalidReplicaAssignment,
				"%s: %d brokers are named; all partitions must have equally many replicas, here %d", name, len(brokers), rf)
		}
		if err := ts.checkBrokers(name, brokers, nil); err != nil {
			return err
		}
	}
	return nil
}

func (ts *Topics) checkSettings(set map[string]string) error {
	if err := metadata.ValidateSettings(set); err != nil {
		return err
	}
	for _, key := range []string{metadata.MaxUnsettledBytes, metadata.SubscriptionsOnly} {
		if level := ts.route.Metadata.Level(); set[key] != "" && level < feature.QueueBound {
			return api.Errorf(api.CodeInvalidConfig,
				"%s needs feature level %d and the cluster has %d: upgrade all brokers first", key, feature.QueueBound, level)
		}
	}
	if key := metadata.RemoteStorageEnable; set[key] == "true" {
		if level := ts.route.Metadata.Level(); level < feature.Tiering {
			return api.Errorf(api.CodeInvalidConfig,
				"%s needs feature level %d and the cluster has %d: upgrade all brokers first", key, feature.Tiering, level)
		}
		if !ts.cfg.HasObjectStore {
			return api.Errorf(api.CodeInvalidConfig, "%s=true needs an object store: start all brokers with --object-store", key)
		}
	}
	return metadata.CheckMessageBytes("max.message.bytes", set, ts.cfg.MaxMessageBytes)
}

// checkDeadLetters makes sure that dead letters stay where they are: their topic has no such topic itself. So they
// cannot go round in circles.
func checkDeadLetters(s *metadata.State, topic string, set map[string]string) error {
	target := set[metadata.DeadLetterTopic]
	if target == "" {
		return nil
	}
	refuse := func(why string, args ...any) error {
		return api.Errorf(api.CodeInvalidConfig, "%s=%s: %s", metadata.DeadLetterTopic, target, fmt.Sprintf(why, args...))
	}
	t := s.Topic(target)
	switch {
	case target == topic:
		return refuse("a queue cannot be its own dead-letter topic")
	case t == nil:
		return refuse("there is no such topic: create it first")
	case t.Settings[metadata.DeadLetterTopic] != "":
		return refuse("it has a dead-letter topic itself, and dead-letter topics cannot be chained")
	}
	for name := range s.DeadLetterSources(topic) {
		return refuse("%s sends its dead letters to %s, and dead-letter topics cannot be chained", name, topic)
	}
	return s.CheckDeadLetterCircle(topic, target)
}

// checkBrokers refuses brokers that no replica can be put on now: CodeInvalidReplicaAssignment. A minority may be
// offline, except for those in joining, which have to copy the partition's records.
func (ts *Topics) checkBrokers(partition string, brokers, joining []api.BrokerID) error {
	s := ts.route.Metadata.Latest()
	var offline []api.BrokerID
	for i, id := range brokers {
		r := s.Brokers[id]
		switch {
		case r == nil:
			return api.Errorf(api.CodeInvalidReplicaAssignment, "%s: there is no broker %d", partition, id)
		case slices.Contains(brokers[:i], id):
			return api.Errorf(api.CodeInvalidReplicaAssignment, "%s: broker %d is named twice", partition, id)
		case r.Draining:
			return api.Errorf(api.CodeInvalidReplicaAssignment, "%s: broker %d is being decommissioned", partition, id)
		case ts.route.Alive(id):
		case slices.Contains(joining, id):
			return api.Errorf(api.CodeInvalidReplicaAssignment, "%s: broker %d is offline", partition, id)
		default:
			offline = append(offline, id)
		}
	}
	if 2*len(offline) >= len(brokers) {
		return api.Errorf(api.CodeInvalidReplicaAssignment,
			"%s: a majority of the replicas must be online, and brokers %v are offline", partition, offline)
	}
	return nil
}
