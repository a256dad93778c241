package metadata

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The topic settings of automatic partition growth.
const (
	AutoPartitionsMax    = "partitions.auto.max"
	AutoPartitionsRate   = "partitions.auto.bytes.per.second"
	AutoPartitionsWindow = "partitions.auto.window.ms"
)

// GrowthConfig is the settings of a topic for automatic partition growth.
type GrowthConfig struct {
	Max            int
	BytesPerSecond int64 // of one partition
	Window         time.Duration
}

// Grows reports whether automatic partition growth is on.
func (t *Topic) Grows() bool { return t.Settings[AutoPartitionsMax] != "" && t.Growth().Max > 0 }

// Growth returns the settings in effect.
func (t *Topic) Growth() GrowthConfig {
	value := func(key string) int64 {
		n, _ := strconv.ParseInt(cmp.Or(t.Settings[key], TopicSettingDefault(key)), 10, 64) // it was checked
		return n
	}
	return GrowthConfig{Max: int(value(AutoPartitionsMax)), BytesPerSecond: value(AutoPartitionsRate),
		Window: milliseconds(value(AutoPartitionsWindow))}
}

// Inheritance names the added partitions that the topic's existing groups and subscriptions read from the start.
type Inheritance struct {
	// From is the first such partition, and all later ones follow. 0: there is none.
	From int32 `json:"from"`
	// Pending is the first that may still lack the topic's subscriptions. It equals the partition count if none does.
	Pending int32 `json:"pending"`
}

// AwaitsSubscriptions reports whether the controller has still to copy subscriptions to a partition. A subscription
// that begins there meanwhile may be one of them, so it must begin at the start. t may be nil.
func (t *Topic) AwaitsSubscriptions(partition int32) bool {
	return t != nil && t.Inheritance.From > 0 && partition >= t.Inheritance.Pending
}

// FinishGrowth records that the first Partitions of a topic have its subscriptions.
type FinishGrowth struct {
	TopicID    [16]byte `json:"topic_id"`
	Partitions int32    `json:"partitions"`
}

func (*FinishGrowth) kind() string { return "finish-growth" }

func (*FinishGrowth) check(s *State) error {
	if s.Level < feature.Elasticity {
		return api.Errorf(api.CodePolicyViolation, "partition growth needs feature level %d", feature.Elasticity)
	}
	return nil
}

func (c *FinishGrowth) apply(ch *change) (Result, error) {
	name, _ := ch.s.TopicName(c.TopicID)
	if t := ch.s.Topic(name); t.AwaitsSubscriptions(c.Partitions-1) && int(c.Partitions) <= len(t.Partitions) {
		ch.ownTopic(name).Inheritance.Pending = c.Partitions
	}
	return Result{}, nil
}

// PartitionRoom returns how many partitions a topic can gain within the limits of the cluster and of its tenant.
func (s *State) PartitionRoom(t *Topic) int {
	room := min(maxPartitionsPerTopic-len(t.Partitions), maxPartitions-s.PartitionCount())
	if tenant, _ := s.tenantOf(t.Name); tenant != nil && tenant.Limits.Partitions > 0 {
		room = int(min(int64(room), tenant.Limits.Partitions-int64(s.TenantPartitions(tenant.Key))))
	}
	return max(room, 0)
}

// GrowthConflict returns the error for something that automatic partition growth would break.
func GrowthConflict(topic, what string) error {
	return api.Errorf(api.CodeInvalidConfig, "topic %q: %s cannot be combined with %s, which needs a fixed number of "+
		"partitions", topic, AutoPartitionsMax, what)
}

// CheckGrowth refuses a topic that grows automatically although a key must stay in its partition. t need not be in s.
func (s *State) CheckGrowth(t *Topic) error {
	if !t.Grows() {
		return nil
	}
	if what := s.fixesPartitions(t); what != "" {
		return GrowthConflict(t.Name, what)
	}
	for name, set := range s.Subscriptions(t.SubscribedAs()) {
		if err := t.CheckGrowthWith(name, set); err != nil {
			return err
		}
	}
	return nil
}

func (s *State) fixesPartitions(t *Topic) string {
	if t.Internal {
		return "an internal topic"
	}
	c, uses := s.TopicConfig(t, api.NoBroker), t.forRules()
	uses.Compacts = c.Compacts
	for id := range s.Brokers {
		uses.Compacts = uses.Compacts || s.SetAt(id) != nil && s.TopicConfig(t, id).Compacts
	}
	return cmp.Or(topicrules.FixedPartitions(uses), c.Queue.fixesPartitions())
}

func (c QueueConfig) fixesPartitions() string {
	switch {
	case c.Order:
		return "queue.order=key"
	case c.Dedup > 0:
		return "queue.dedup.ms"
	}
	return ""
}

// CheckGrowthWith refuses an ordered or deduplicating subscription to a topic that grows automatically. t may be nil.
func (t *Topic) CheckGrowthWith(subscription string, set map[string]string) error {
	if t == nil || !t.Grows() {
		return nil
	}
	if what := (QueueConfig{}).For(set).fixesPartitions(); what != "" {
		return GrowthConflict(t.Name, fmt.Sprintf("%s of subscription %q", what, subscription))
	}
	return nil
}

// checkGrowthWithDefaults refuses broker settings that would compact a topic that grows automatically.
func (s *State) checkGrowthWithDefaults() error {
	for _, t := range s.AllTopics() {
		if err := s.CheckGrowth(t); err != nil {
			return err
		}
	}
	return nil
}
