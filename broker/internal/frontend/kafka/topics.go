package kafka

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// topicNames finds the names of the topics in one request. Several goroutines may use it.
type topicNames struct {
	s      *service
	synced sync.Once
}

// of returns the name of a topic. Newer versions of the APIs have the topic's ID in place of its name (byID).
func (n *topicNames) of(name string, id [16]byte, byID bool) (string, int16) {
	if !byID {
		return name, errNone
	}
	if name, ok := n.find(id); ok {
		return name, errNone
	}
	return "", n.s.unresolvedTopic(id)
}

// unresolvedTopic returns the error code for a topic ID that the caller cannot resolve. Clients retry on an unknown ID,
// so a missing permission has to be reported as such. Another tenant's topic is unknown.
func (s *service) unresolvedTopic(id [16]byte) int16 {
	if s.opts.TopicName == nil {
		return errUnknownTopicID
	}
	stored, ok := s.opts.TopicName(id)
	tenant, name := tenancy.Split(stored)
	own := tenant == tenancy.OfCaller(&s.caller) || stored == offsetstopic.Name
	if ok && own && s.broker.Metadata([]string{name}).Topics[0].Denied {
		return errTopicAuthorizationFailed
	}
	return errUnknownTopicID
}

// find looks for the topic that has an ID. The client may have the ID from a broker that knows more than this one, so
// the metadata is brought up to date for the first ID that is not known. That is enough for all others in the request.
func (n *topicNames) find(id [16]byte) (name string, ok bool) {
	if name, ok = n.s.topicName(id); ok {
		return name, true
	}
	n.synced.Do(func() { n.s.broker.SyncMetadata(n.s.aborting) })
	return n.s.topicName(id)
}

// may reports whether the client has a permission. It serves where Kafka's answer depends on one that the broker's
// operation does not need.
func (s *service) may(op api.Operation, t api.ResourceType, name string) bool {
	return s.broker.AuthorizedOperations(t, name)&(1<<op) != 0
}

// once returns the elements of a list without repetitions. What a request names is described once, or the answer could
// be any number of times larger than the request.
func once[T comparable](list []T) []T {
	return onceBy(slices.Clone(list), func(x T) T { return x })
}

func recordCode(err error) int16 {
	switch {
	case errors.Is(err, record.ErrTooLarge):
		return errMessageTooLarge
	case errors.Is(err, record.ErrUnsupportedCompression):
		return errUnsupportedCompression
	case errors.Is(err, record.ErrInvalid):
		return errInvalidRecord
	}
	return errCorruptMessage
}

// kafkaBroker is a broker as Kafka's messages have it.
type kafkaBroker struct {
	id   int32
	host string
	port int32
	rack *string
}

// toBroker returns false for a broker without a Kafka listener of that name.
func toBroker(e api.Endpoint, listener string) (kafkaBroker, bool) {
	host, port, err := net.SplitHostPort(e.Kafka[listener])
	if err != nil {
		return kafkaBroker{}, false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return kafkaBroker{}, false
	}
	return kafkaBroker{int32(e.ID), host, int32(n), orNil(e.Rack)}, true
}

func toBrokers(m api.Metadata, listener string) []kafkaBroker {
	var out []kafkaBroker
	for _, e := range m.Brokers {
		if b, ok := toBroker(e, listener); ok {
			out = append(out, b)
		}
	}
	return out
}

// controller returns the broker that clients are to send administrative requests to. Every broker takes them. So this
// broker names itself if the client cannot reach the controller.
func (s *service) controller(m api.Metadata, brokers []kafkaBroker) int32 {
	for _, b := range brokers {
		if b.id == int32(m.Controller) {
			return b.id
		}
	}
	return int32(s.opts.Self)
}

// replicaLists are the replicas of a partition: all, those in sync on brokers that are there, and those on brokers that
// are not.
func replicaLists(p api.PartitionMetadata, alive map[api.BrokerID]bool) (all, in, out []int32) {
	all, in = slices.Grow(all, len(p.Replicas)), slices.Grow(in, len(p.InSync))
	for _, id := range p.Replicas {
		all = append(all, int32(id))
		switch {
		case !alive[id]:
			out = append(out, int32(id))
		case slices.Contains(p.InSync, id):
			in = append(in, int32(id))
		}
	}
	return all, in, out
}

func aliveBrokers(m api.Metadata) map[api.BrokerID]bool {
	out := make(map[api.BrokerID]bool, len(m.Brokers))
	for _, e := range m.Brokers {
		out[e.ID] = true
	}
	return out
}

// traits returns the settings of a topic that change the answers about it.
func (s *service) traits(id [16]byte) server.TopicTraits {
	if s.opts.TopicTraits == nil {
		return server.TopicTraits{}
	}
	return s.opts.TopicTraits(id)
}

// onceBy returns the first element of a list for each key. It modifies the list.
func onceBy[T any, K comparable](list []T, key func(T) K) []T {
	seen := make(map[K]bool, len(list))
	return slices.DeleteFunc(list, func(x T) bool {
		twice := seen[key(x)]
		seen[key(x)] = true
		return twice
	})
}
