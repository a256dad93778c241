package group

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/partition/wallclock"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Defaults of Settings that operators can change. They are Kafka's.
const (
	DefaultSessionTimeoutMin = 6 * time.Second
	DefaultOffsetsRetention  = 7 * 24 * time.Hour
)

// Settings are the coordinator's choices, under Kafka's names where Kafka has them. Zero means the default. They are
// read by proposers only: what the state machine needs of them travels in each command, so brokers with different
// settings (in the middle of a rolling restart, say) cannot make replicas differ.
type Settings struct {
	// InitialRebalanceDelay (group.initial.rebalance.delay.ms) is how long an empty group waits for more members after
	// the first. Default 100 ms: members of one deployment that start together come into one generation, and a lone
	// consumer on a terminal does not feel it. Kafka's 3 s pay for eager rebalances, which stop everyone; here
	// cooperative is the default.
	InitialRebalanceDelay time.Duration
	// SessionTimeoutMin and SessionTimeoutMax (group.min.session.timeout.ms, group.max.session.timeout.ms) bound what
	// members may ask for. Default 6 s and 30 min.
	SessionTimeoutMin, SessionTimeoutMax time.Duration
	// RebalanceTimeoutMax bounds the join phase. Default 24 h. A longer wish is lowered to it.
	RebalanceTimeoutMax time.Duration
	// OffsetsRetention (offsets.retention.minutes) is how long offsets are kept after the group became empty (KIP-211),
	// or, for offsets that no member's subscription covers, after their commit. Default 7 days.
	OffsetsRetention time.Duration
	// OffsetsRetentionCheck (offsets.retention.check.interval.ms) is how often to look. Default 10 min, or
	// OffsetsRetention if that is less.
	OffsetsRetentionCheck time.Duration
	// OffsetMetadataMax (offset.metadata.max.bytes) bounds the text beside a committed offset, in bytes. Default 4096.
	OffsetMetadataMax int
	// MembersMax (group.max.size) bounds the members of a group. Default 2000.
	MembersMax int
	// GroupsMax is how many groups fill StateBytesMax, however small they are. Default 20000.
	GroupsMax int
	// OffsetsMax bounds the committed offsets of a group. Default 100000.
	OffsetsMax int
	// StateBytesMax bounds the memory of all groups of this coordinator partition, estimated, in bytes. Default 256
	// MiB. Tenants and users share it, and half as much again is a reserve for those who hold little. What would exceed
	// a share is refused with CodeStorageFull; commits to offsets that exist still work.
	StateBytesMax int64
	// SubscriptionBytesMax bounds all protocols' metadata of one member together, in bytes. Default 512 KiB.
	SubscriptionBytesMax int
	// CommandBytesMax bounds one proposal, and with it one SyncGroup and one CommitOffsets, in bytes. Default 4 MiB. At
	// most the partition's largest entry. Calls are combined up to 1 MiB only.
	CommandBytesMax int
	// QueueBytesMax bounds what waits to be proposed, in bytes. More is refused with CodeThrottled. Default 16 MiB.
	QueueBytesMax int
	// ProposeTimeout bounds one proposal. Default 30 s.
	ProposeTimeout time.Duration
}

func (s Settings) withDefaults() Settings {
	def(&s.InitialRebalanceDelay, 100*time.Millisecond)
	def(&s.SessionTimeoutMin, DefaultSessionTimeoutMin)
	def(&s.SessionTimeoutMax, 30*time.Minute)
	def(&s.RebalanceTimeoutMax, 24*time.Hour)
	def(&s.OffsetsRetention, DefaultOffsetsRetention)
	def(&s.OffsetsRetentionCheck, min(10*time.Minute, s.OffsetsRetention))
	def(&s.OffsetMetadataMax, 4096)
	def(&s.MembersMax, 2000)
	def(&s.GroupsMax, 20000)
	def(&s.OffsetsMax, 100000)
	def(&s.StateBytesMax, 256<<20)
	def(&s.SubscriptionBytesMax, 512<<10)
	def(&s.CommandBytesMax, 4<<20)
	def(&s.QueueBytesMax, 16<<20)
	def(&s.ProposeTimeout, 30*time.Second)
	return s
}

func def[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

// timeoutMax is what fits a member's timeouts as they are stored: 32 bits of milliseconds.
const timeoutMax = 24 * 24 * time.Hour

// Validate says what is wrong with s, after defaults.
func (s Settings) Validate() error {
	s = s.withDefaults()
	for _, d := range []time.Duration{s.InitialRebalanceDelay, s.SessionTimeoutMin, s.SessionTimeoutMax,
		s.RebalanceTimeoutMax,
		s.OffsetsRetention, s.OffsetsRetentionCheck, s.ProposeTimeout} {
		if d < 0 {
			return errors.New("group coordinator: a duration is negative")
		}
	}
	if s.SessionTimeoutMin > s.SessionTimeoutMax {
		return errors.New("group coordinator: group.min.session.timeout.ms is above group.max.session.timeout.ms")
	}
	if max(s.SessionTimeoutMax, s.RebalanceTimeoutMax) > timeoutMax {
		return fmt.Errorf("group coordinator: a member's timeouts cannot exceed %v", timeoutMax)
	}
	if min(s.MembersMax, s.GroupsMax, s.OffsetsMax, s.OffsetMetadataMax, s.SubscriptionBytesMax) < 0 ||
		s.StateBytesMax < 0 {
		return errors.New("group coordinator: a limit is negative")
	}
	if s.CommandBytesMax < s.SubscriptionBytesMax+8<<10 {
		return errors.New("group coordinator: CommandBytesMax must exceed SubscriptionBytesMax by 8 KiB")
	}
	if s.QueueBytesMax < s.CommandBytesMax {
		return errors.New("group coordinator: QueueBytesMax must be at least CommandBytesMax")
	}
	return nil
}

// GroupSettings are the choices that the newer protocol leaves to the broker, under Kafka's names.
type GroupSettings struct {
	Session   time.Duration // consumer.session.timeout.ms
	Heartbeat time.Duration // consumer.heartbeat.interval.ms
	// ShareSession and ShareHeartbeat are share.session.timeout.ms and share.heartbeat.interval.ms. If they are 0,
	// share groups have Session and Heartbeat.
	ShareSession, ShareHeartbeat time.Duration
}

// of returns the session timeout and the heartbeat interval of a group.
func (s GroupSettings) of(share bool) (session, heartbeat time.Duration) {
	if share && s.ShareSession > 0 {
		return s.ShareSession, s.ShareHeartbeat
	}
	return s.Session, s.Heartbeat
}

// DefaultGroupSettings are Kafka's.
var DefaultGroupSettings = GroupSettings{Session: 45 * time.Second, Heartbeat: 5 * time.Second}

// StreamsSettings are those of a streams group (KIP-1071).
type StreamsSettings struct {
	Session            time.Duration // streams.session.timeout.ms
	Heartbeat          time.Duration // streams.heartbeat.interval.ms
	InitialDelay       time.Duration // streams.initial.rebalance.delay.ms
	TaskOffsetInterval time.Duration // streams.task.offset.interval.ms
	Standbys           int32         // streams.num.standby.replicas
	RecoveryLag        int64         // streams.acceptable.recovery.lag
	Tags               []string      // streams.rack.aware.assignment.tags
}

// defaultStreamsSettings are Kafka's.
var defaultStreamsSettings = StreamsSettings{Session: 45 * time.Second, Heartbeat: 5 * time.Second,
	InitialDelay: 3 * time.Second, TaskOffsetInterval: time.Minute, RecoveryLag: 10_000}

// Config is what a Coordinator needs.
type Config struct {
	// Rebalanced is called for each new generation of a group while this coordinator serves. It must be quick. Nil:
	// nobody counts.
	Rebalanced func()
	// Partition is the coordinator partition on this broker. Required.
	Partition service.Partition
	// Self is named as coordinator in lists and descriptions.
	Self api.Endpoint
	// Machine is the partition's state machine on this broker. Required.
	Machine *Machine
	// Partitions gives the number of partitions of a topic, and false if there is no such topic; for members that leave
	// the assignment to the coordinator. Required. It must not block.
	Partitions func(topic string) (int32, bool)
	// Identify gives the ID of a partition, 0 if there is none, and the ID that the cluster's next partition will get,
	// both as of one moment. What this broker knows may be old: a partition with an ID from next on may exist all the
	// same. Required. It must not block.
	Identify func(tp api.TopicPartition) (id, next api.PartitionID)
	// Migrated says whether a partition may date from the first release. That release stored offsets without partition
	// IDs; they are valid in such partitions only. nil: none does. It must not block.
	Migrated func(tp api.TopicPartition) bool
	// Inherited returns the range of a topic's partitions that older groups read from the start, without to. nil: there
	// are none. It must not block.
	Inherited func(topic string) (from, to int32)
	// Topics lists the topics that members may subscribe to by a regular expression. nil: none. It must not block.
	Topics func() []string
	// MayDescribe says whether a client may know of a topic; nil: all may. A regular expression matches only such
	// topics.
	MayDescribe func(principal, host, topic string) bool
	// GroupSettings are those of a group of the newer protocol; nil: the defaults. It must be quick.
	GroupSettings func(group string) GroupSettings
	// StreamsSettings are those of a streams group; nil: the defaults. It must be quick.
	StreamsSettings func(group string) StreamsSettings
	// Level is the cluster's feature level; nil: the oldest. It must be quick.
	Level    func() feature.Level
	Settings Settings
	// MemoryBytes lowers Settings.StateBytesMax to what the broker's memory allows. It is called when a term begins,
	// and may be nil.
	MemoryBytes func() int64
	// Pool is the memory that all coordinators of the broker share: see NewPool. It may be nil.
	Pool *pool.Replicated
	// MemoryRoom returns the bytes by which all state of the broker may still grow. It may be nil.
	MemoryRoom func() int64
	// ClockChecked reports whether the broker has compared its clock with those of the other brokers. Nothing expires
	// by age before that. nil: it has.
	ClockChecked func() bool
	// Guard watches time.Now, for the whole broker. nil: the coordinator has its own.
	Guard *wallclock.Guard
	// NewID returns text that is unique for ever, for member IDs. nil: 128 random bits.
	NewID  func() string
	Logger hclog.Logger
}
