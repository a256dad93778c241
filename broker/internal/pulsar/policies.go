package pulsar

import (
	"errors"
	"time"
)

// Policies are what a partition's leader enforces. A zero field is off.
type Policies struct {
	// TTL is the age at which durable subscriptions skip a message.
	TTL time.Duration
	// SubscriptionExpiry is how long a durable subscription stays without a consumer.
	SubscriptionExpiry time.Duration
	// BacklogBytes and BacklogAge limit the log from the oldest unacknowledged message on.
	BacklogBytes Quota[int64]
	BacklogAge   Quota[time.Duration]
	// CompactionBytes is how much may be appended before the next compaction.
	CompactionBytes int64
	// NonPersistent has the leader delete the records after a few seconds.
	NonPersistent bool
}

// Quota is a backlog quota. It is off if it has no action.
type Quota[T any] struct {
	Limit  T
	Action QuotaAction
}

// QuotaAction is what happens at a backlog quota, under Pulsar's name for it.
type QuotaAction string

// The actions at a backlog quota.
const (
	HoldProducers   QuotaAction = "producer_request_hold"
	RefuseProducers QuotaAction = "producer_exception"
	EvictBacklog    QuotaAction = "consumer_backlog_eviction"
)

// Blocks reports whether the action keeps producers off the partition.
func (a QuotaAction) Blocks() bool { return a == HoldProducers || a == RefuseProducers }

// These errors refuse a producer at a backlog quota. After the first, a client keeps its pending messages and tries
// again. After the second, it fails them.
var (
	ErrProducerHeld    = errors.New("the topic has exceeded its backlog quota: the producer must wait")
	ErrProducerRefused = errors.New("the topic has exceeded its backlog quota")
)

// These actions of AlterRequest concern a whole partition, and take no subscription. They need feature.PulsarPolicies.
const (
	// Truncate clears all backlogs and deletes the records.
	Truncate Action = "truncate"
	// Compact starts a compaction. Its error has CodeExists while one is running.
	Compact Action = "compact"
)

// CompactionSubscription is the durable subscription that has acknowledged what compaction has removed.
const CompactionSubscription = "__compaction"

// CompactionStatus describes the last compaction that the current leader has started.
type CompactionStatus struct {
	State CompactionState
	Error string
}

// CompactionState has Pulsar's names. It is empty before the first compaction.
type CompactionState string

// The states of a compaction.
const (
	CompactionRunning   CompactionState = "RUNNING"
	CompactionSucceeded CompactionState = "SUCCESS"
	CompactionFailed    CompactionState = "ERROR"
)
