package metadata

import (
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// SubscriptionQueue is a subscription whose name is the name of a queue: see api.SubscriptionQueue.
type SubscriptionQueue struct {
	Name  string
	Topic *Topic
	nonce string // the value of the setting
}

// ID tells the queue from all other queues and topics. It is a hash, because clients can choose the setting, and must
// not be able to give their queue the ID of another. The mapping is a stored format.
func (q SubscriptionQueue) ID() [16]byte {
	sum := sha256.Sum256([]byte(q.nonce + "/" + q.Name + "/" + q.Topic.SubscribedAs()))
	return [16]byte(sum[:])
}

// SubscriptionQueue finds a subscription that is a queue. One that is being deleted does not count.
func (s *State) SubscriptionQueue(name string) (SubscriptionQueue, bool) {
	return s.subscriptionQueue(name, s.Group(name))
}

func (s *State) subscriptionQueue(name string, set map[string]string) (SubscriptionQueue, bool) {
	if set[api.SubscriptionQueue] == "" {
		return SubscriptionQueue{}, false
	}
	return queueOnTopic(s.Topic(s.SubscribedTopic(set[api.SubscriptionTopic])), name, set)
}

// queueOnTopic is subscriptionQueue for a caller that has looked up the subscription's topic, which may be nil.
func queueOnTopic(t *Topic, name string, set map[string]string) (SubscriptionQueue, bool) {
	if t == nil || t.Internal || t.Kind != KindData || set[api.SubscriptionDetached] != "" {
		return SubscriptionQueue{}, false
	}
	nonce := set[api.SubscriptionQueue]
	id, err := hex.DecodeString(nonce)
	if err != nil || len(id) != 16 {
		return SubscriptionQueue{}, false
	}
	return SubscriptionQueue{Name: name, Topic: t, nonce: nonce}, true
}

// SubscriptionQueues yields the subscriptions of a topic that are queues, by name.
func (s *State) SubscriptionQueues(t *Topic) iter.Seq[SubscriptionQueue] {
	return func(yield func(SubscriptionQueue) bool) {
		subs := subscribersOf(s, t)
		if subs.queues.Len() == 0 {
			return
		}
		current := s.Topic(s.SubscribedTopic(t.SubscribedAs())) // t may be from an earlier State
		for name := range subs.queues.All() {
			q, ok := queueOnTopic(current, name, subs.settings.At(name))
			if ok && !yield(q) {
				return
			}
		}
	}
}

// NameTaken is the error for a topic that would have the queue's name. It does not name the queue's topic, which the
// caller may not be allowed to know of.
func (q SubscriptionQueue) NameTaken() error {
	return api.Errorf(api.CodeTopicAlreadyExists, "a subscription is a queue with the name %q, so no topic can have it",
		q.Name)
}

// CheckSubscriptionQueueName refuses what is no topic name, and the names that brokers give to their own topics and
// queues. CodeInvalidTopic.
func CheckSubscriptionQueueName(name string) error {
	local := tenancy.Local(name)
	_, virtual := destination.VirtualTopic(local)
	if virtual || begins(local, []string{"__", "amq.", "ActiveMQ.", destination.SubscriptionPrefix}) {
		return api.Errorf(api.CodeInvalidTopic, "the name %q is reserved, so it cannot name a subscription's queue", name)
	}
	return ValidateTopicName(name)
}

// checkSubscriptionQueue checks the next settings of a group that is a queue, or becomes one.
func (s *State) checkSubscriptionQueue(name string, old, next map[string]string) error {
	if next[api.SubscriptionQueue] == "" {
		return checkNoQueue(name, old, next)
	}
	if s.Level < feature.TopicQueues {
		return api.Errorf(api.CodePolicyViolation, "a subscription can be a queue from feature level %d on, and the "+
			"cluster has %d: upgrade all brokers first", feature.TopicQueues, s.Level)
	}
	if next[api.SubscriptionDetached] == api.SubscriptionDeleting {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(next)) {
		if strings.HasPrefix(key, api.PubSubPrefix) {
			return api.Errorf(api.CodeInvalidConfig, "%q is a queue, so it cannot have the Pub/Sub setting %s", name, key)
		}
	}
	if _, ok := s.subscriptionQueue(name, next); !ok {
		return api.Errorf(api.CodeInvalidConfig, "%s must be 16 bytes in hexadecimal, and %s must name a topic that "+
			"exists and is not internal", api.SubscriptionQueue, api.SubscriptionTopic)
	}
	if s.Topic(name) != nil {
		return api.Errorf(api.CodeTopicAlreadyExists, "there is a topic %q, so no subscription can be a queue with that name",
			name)
	}
	return CheckSubscriptionQueueName(name)
}

// checkNoQueue checks the next settings of a group that is no queue. A former queue must lose all its settings, because
// nobody would release the locks of its consumers.
func checkNoQueue(name string, old, next map[string]string) error {
	if old[api.SubscriptionQueue] != "" && len(next) > 0 {
		return api.Errorf(api.CodeInvalidConfig,
			"%q stays a queue until it is removed with 'flotilla queue delete-subscription'", name)
	}
	for _, key := range []string{api.SubscriptionQueue, api.SQSReceiveWait} {
		if _, ok := next[key]; ok {
			return api.Errorf(api.CodeInvalidConfig, "%s is only for subscriptions that are queues", key)
		}
	}
	return nil
}

// removeSubscriptionQueues removes the queues of a topic that is being deleted, which frees their names.
func (ch *change) removeSubscriptionQueues(t *Topic) {
	queues := subscribersOf(ch.s, t).queues
	if queues.Len() == 0 {
		return
	}
	for name := range queues.All() {
		ch.removeGroup(name)
		ch.s.Catalog = ch.s.Catalog.Without(catalog.Group(name))
	}
	ch.indexGroups()
}
