// Package durable implements mq.Store for topics and their subscriptions. Package queue keeps the state and applies
// the rules; this package gives it each queue's settings as a policy, and translates messages.
package durable

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/route"
)

const (
	// batchBytes holds the largest body with its properties.
	batchBytes = 17 << 20
	// retainedBytes bounds the acknowledged messages that a queue keeps for readers of its topic.
	retainedBytes = 1 << 30
	// syncTimeout bounds the wait for a current copy of the topology.
	syncTimeout = 2 * time.Second
)

// TopicSettings returns the settings for the topic of a new queue. limit is the broker's bound on max.message.bytes.
func TopicSettings(limit int) map[string]string {
	return map[string]string{
		"queue": "true", "queue.backoff.ms": "0", "max.message.bytes": strconv.Itoa(min(batchBytes, limit)),
		"retention.bytes": strconv.Itoa(retainedBytes),
	}
}

// Config is what Stores need. All of it is required.
type Config struct {
	Route       *route.Router
	Directory   mq.Directory
	DeadLetters mq.DeadLetters
	// Recover registers the queue of a topic again, if the topic has lost a definition that its messages depend on.
	Recover func(ctx context.Context, topic string) error
	// Current reports whether the directory has reported all completed changes of a topic's queues.
	Current func(topic string) bool
}

// Stores opens the durable queues that this broker leads. It implements queues.SubscriptionPolicies.
type Stores struct {
	releasers sync.Map // *releaser by releaserKey

	cfg      Config
	policies sync.Map // *storedPolicy by policyKey
	missed   sync.Map // time.Duration by policyKey, from MissedTTL until QueueChanged
}

// policyKey is a topic's own queue, or one of its subscriptions.
type policyKey struct {
	topic        mq.QueueID
	subscription string
}

// storedPolicy is the policy of one queue. A later subscription with the same name has the same key, but another ID.
type storedPolicy struct {
	policy *queue.Policy
	id     mq.QueueID
	nonce  atomic.Value // the setting api.SubscriptionQueue that is known to give id, which saves a hash per lookup
}

func keyOf(q *mq.Queue) policyKey { return policyKey{q.TopicID, q.Subscription} }

// New returns Stores. They have no goroutines.
func New(cfg Config) *Stores { return &Stores{cfg: cfg} }

// QueueChanged reports a queue that was created or has new settings. It does not block.
func (s *Stores) QueueChanged(q *mq.Queue) {
	if q.Topic == "" || q.Stream {
		return
	}
	s.storePolicy(q)
	t := s.cfg.Route.Metadata.Latest().Topic(q.Topic)
	for i := 0; t != nil && i < len(t.Partitions); i++ {
		if service, err := s.service(api.TopicPartition{Topic: q.Topic, Partition: int32(i)}, q.TopicID); err == nil {
			service.Subscription(q.Subscription).PolicyChanged()
		}
	}
}

// storePolicy runs on every broker, so a new leader knows of a longer TTL that its predecessor has not replicated.
func (s *Stores) storePolicy(q *mq.Queue) {
	policy := s.policyOf(q)
	if old := s.Policy(q.TopicID); old != nil && q.Subscription == "" {
		policy.EarlierTTL = max(old.TTL, old.EarlierTTL)
		if old.TTL < 0 || old.EarlierTTL < 0 {
			policy.EarlierTTL = -1
		}
	}
	longest, missed := s.missed.LoadAndDelete(keyOf(q))
	if missed {
		policy.EarlierTTL = longest.(time.Duration)
	}
	s.policies.Store(keyOf(q), &storedPolicy{policy: policy, id: q.Part(0).ID})
}

// MissedTTL reports the longest TTL that a queue may have had before the next call of QueueChanged.
func (s *Stores) MissedTTL(q *mq.Queue, longest time.Duration) { s.missed.Store(keyOf(q), longest) }

// QueueRemoved reports a queue that was deleted.
func (s *Stores) QueueRemoved(q *mq.Queue) {
	s.policies.Delete(keyOf(q))
	s.missed.Delete(keyOf(q))
}

// Policy implements queues.Policies.
func (s *Stores) Policy(topicID [16]byte) *queue.Policy { return s.SubscriptionPolicy(topicID, "") }

// SubscriptionPolicy implements queues.SubscriptionPolicies.
func (s *Stores) SubscriptionPolicy(topicID [16]byte, subscription string) *queue.Policy {
	found, _ := s.policies.Load(policyKey{topicID, subscription})
	p, ok := found.(*storedPolicy)
	if !ok || subscription != "" && !s.isCurrent(p, subscription) {
		return nil
	}
	return p.policy
}

// isCurrent reports whether a policy belongs to the subscription that has a name now. The registry keeps the entry of a
// dropped subscription for a while.
func (s *Stores) isCurrent(p *storedPolicy, subscription string) bool {
	state := s.cfg.Route.Metadata.Latest()
	nonce := state.Group(subscription)[api.SubscriptionQueue]
	if p.nonce.Load() == nonce {
		return true
	}
	sub, ok := state.SubscriptionQueue(subscription)
	if !ok || sub.ID() != p.id {
		return false
	}
	p.nonce.Store(nonce)
	return true
}

// Sync implements queues.Policies. The directory calls QueueChanged before it returns a queue.
func (s *Stores) Sync(ctx context.Context, topic string) bool {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	if s.cfg.Recover(ctx, topic) != nil {
		return false
	}
	_, err := s.cfg.Directory.QueueOfTopic(ctx, topic)
	return err == nil || mq.RefusalOf(err) == mq.NotFound
}

// Current implements queues.CopiedPolicies.
func (s *Stores) Current(topic string) bool { return s.cfg.Current(topic) }

// Open returns the store of a queue that this broker leads, for one term.
func (s *Stores) Open(ctx context.Context, q *mq.Queue) (mq.Store, error) {
	service, err := s.service(q.TopicPartition(), q.TopicID)
	if err != nil {
		return nil, err
	}
	if err := s.begin(ctx, service, q); err != nil {
		return nil, err
	}
	term, held, err := service.Subscription(q.Subscription).Adopt(ctx)
	if err != nil {
		return nil, err
	}
	st := &store{route: s.cfg.Route, queue: q, service: service, meter: service.Meter(q.Subscription)}
	st.term, st.abandon = context.WithCancel(term)
	for _, item := range held {
		st.inherited = append(st.inherited, st.token(item.Offset, item.Turn))
	}
	// The locks of a queue that has grown since they were set must still be released.
	if err := st.checkPartitions(); err != nil && len(held) == 0 {
		st.abandon()
		return nil, err
	}
	return st, nil
}

// begin checks that a queue's subscription exists, and has it begin in a partition that was added after it.
func (s *Stores) begin(ctx context.Context, service *queue.Service, q *mq.Queue) error {
	if q.Subscription == "" {
		return nil
	}
	exists := func() bool {
		sub, ok := s.cfg.Route.Metadata.Latest().SubscriptionQueue(q.Subscription)
		return ok && sub.ID() == q.Part(0).ID
	}
	if exists() && service.Begun(q.Subscription) {
		return nil
	}
	if !s.cfg.Route.Sync(ctx) {
		return s.cfg.Route.CannotTell(q.TopicPartition())
	}
	if !exists() {
		return route.UnknownPartition(q.TopicPartition())
	}
	return service.Seek(ctx, queue.Attempt{}, q.Subscription, 0, true)
}

// Admit is queue.Service.Admit for a queue that this broker leads.
func (s *Stores) Admit(
	ctx context.Context, tp api.TopicPartition, id mq.QueueID, sizes []int, store func() error,
) (refused []int, err error) {
	service, err := s.service(tp, id)
	if err != nil {
		return nil, err
	}
	return service.Admit(ctx, sizes, store)
}

func (s *Stores) service(tp api.TopicPartition, id mq.QueueID) (*queue.Service, error) {
	h, err := s.cfg.Route.LedHereNow(tp)
	if err != nil {
		return nil, err
	}
	service, ok := h.Service().(*queue.Service)
	if t, _ := h.Assigned(); !ok || mq.QueueID(t.ID) != id {
		return nil, route.UnknownPartition(tp)
	}
	return service, nil
}
