package metadata

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/proto/record/filter"
)

// TopicConfig is a topic's settings in effect, parsed. Convert it to partition.Settings.
type TopicConfig struct {
	Deletes         bool          // cleanup.policy names delete; otherwise there is no retention
	Compacts        bool          // cleanup.policy names compact
	TombstoneAge    time.Duration // delete.retention.ms
	CompactionLag   time.Duration // min.compaction.lag.ms
	CompactionLate  time.Duration // max.compaction.lag.ms
	DirtyRatio      float64       // min.cleanable.dirty.ratio
	RetentionAge    time.Duration // -1: without limit
	RetentionBytes  int64         // per partition; -1: without limit
	UnsettledBytes  int64         // per partition; 0: without limit
	SegmentBytes    int64
	SegmentAge      time.Duration
	MaxMessageBytes int    // of one batch as stored
	Compression     string // "producer", "none" ("uncompressed" is the same), "gzip", "snappy", "lz4", "zstd"
	FlushQuorum     bool   // flush=quorum; otherwise flush=os
	LogAppendTime   bool   // message.timestamp.type=LogAppendTime
	Queue           QueueConfig

	// TimestampAfterMax and TimestampBeforeMax are message.timestamp.after.max.ms and before.max.ms. 0 is no limit,
	// and a limit of 0 ms is 1 ns.
	TimestampAfterMax, TimestampBeforeMax time.Duration

	Tiering TieringConfig // zero without remote.storage.enable

	KeyIndex bool // key.index

	// CleanupPolicy is cleanup.policy as text.
	//
	// Deprecated: Use Deletes and Compacts.
	CleanupPolicy string
}

// QueueConfig is the settings of a topic as a queue.
type QueueConfig struct {
	Enabled    bool          // queue
	Only       string        // subscriptions.only: names, separated by commas
	Lock       time.Duration // queue.lock.ms
	Delay      time.Duration // queue.delay.ms
	Order      bool          // queue.order=key
	Dedup      time.Duration // queue.dedup.ms
	Deliveries int           // queue.max.deliveries
	Backoff    time.Duration // queue.backoff.ms
	BackoffMax time.Duration // queue.backoff.max.ms
	DeadLetter string        // queue.dead.letter.topic
	Expire     time.Duration // queue.expire.ms
	Priorities bool          // queue.priorities
	Filter     string        // queue.filter; filter.Parse takes it
}

// For is what a subscription has, or a share group, whose own settings are set.
func (c QueueConfig) For(set map[string]string) QueueConfig {
	t := TopicConfig{Queue: c}
	for key, value := range set {
		if s, ok := findSetting(key); ok && strings.HasPrefix(key, queuePrefix) {
			_ = s.parse(&t, value) // it was checked
		}
	}
	t.Queue.Priorities = t.Queue.Priorities && t.Queue.plain()
	return t.Queue
}

// plain says that messages are given out as they come, so that there can be priorities.
func (c QueueConfig) plain() bool { return !c.Order && c.Dedup == 0 && c.Delay == 0 }

// queuePrefix is what those settings of topics begin with that subscriptions can have, too.
const queuePrefix = "queue."

// setting is one line of the table of topic settings. parse checks a value and stores it.
type setting struct {
	key, def, doc string
	parse         func(c *TopicConfig, value string) error
}

// settings is the table, by key. Keys, meanings and, where not said otherwise, defaults are Kafka's.
var settings = withProtocolSettings([]setting{
	{"cleanup.policy", "delete",
		"Cleanup policy. delete: remove whole segments according to retention.ms and retention.bytes. compact: keep " +
			"the latest record of each key; records must have a key. compact,delete: both. Empty: keep all records.",
		parseCleanup},
	{"compression.type", "producer",
		"Compression of stored batches. producer keeps the producer's codec; none, gzip, snappy, lz4 or zstd " +
			"recompresses on the leader.",
		parseCompression},
	{KeyValidation, "false",
		"Whether each key must carry the ID of a schema that is registered under the topic's subject.",
		anyBool},
	{KeyStrategy, TopicNameStrategy, "How the subject of keys is named: " + strategyDoc, parseStrategy},
	{ValueValidation, "false",
		"Whether each value must carry the ID of a schema that is registered under the topic's subject.",
		anyBool},
	{ValueStrategy, TopicNameStrategy, "How the subject of values is named: " + strategyDoc, parseStrategy},
	{"delete.retention.ms", "86400000",
		"How long a compacted topic retains tombstones, in milliseconds (default 1 day). The period starts when all " +
			"replicas have compacted the preceding records. A tombstone may remain up to twice as long.",
		number(0, math.MaxInt64, func(c *TopicConfig, n int64) { c.TombstoneAge = milliseconds(n) })},
	{DeliveryPaused, "false",
		"Whether a queue delivers no messages to its own workers. Sends, acknowledgements and subscriptions go on. " +
			"Flotilla-specific.",
		anyBool},
	{"flush", flushQuorum,
		"When an append is acknowledged: quorum, when a quorum of replicas has it on disk; os, when a quorum has it in " +
			"the page cache: a power failure may then lose records. Flotilla-specific.",
		choice(func(c *TopicConfig) *bool { return &c.FlushQuorum }, flushQuorum, "os")},
	{KeyIndex, "false",
		"Whether records can be read and conditionally appended by key. The partition count is then fixed. " +
			"Flotilla-specific.",
		choice(func(c *TopicConfig) *bool { return &c.KeyIndex }, "true", "false")},
	{KeyPartitioner, "murmur2",
		"With key.index, how producers choose a key's partition: murmur2 (Java), crc32 (librdkafka) or fnv1a (Sarama). " +
			"Other partitions reject the key. manual: no check, and calls by key name the partition. Flotilla-specific.",
		parseKeyPartitioner},
	{KeyValidationLevel, "id",
		"What " + KeyValidation + " checks. id: the schema ID. payload: the key must also decode. Flotilla-specific.",
		parseValidationLevel},
	{localRetentionBytes, "-2",
		"With tiered storage, the size of a replica above which its oldest uploaded segments are removed from the disk, " +
			"in bytes. -2: the same as retention.bytes. -1: no limit.",
		number(-2, math.MaxInt64, func(c *TopicConfig, n int64) { c.Tiering.LocalBytes = n })},
	{localRetentionMs, "-2",
		"With tiered storage, how long an uploaded segment stays on the disk after its newest record, in milliseconds. " +
			"-2: the same as retention.ms. -1: no limit.",
		number(-2, math.MaxInt64, func(c *TopicConfig, n int64) { c.Tiering.LocalAge = milliseconds(n) })},
	{"max.compaction.lag.ms", noLimit,
		"Maximum time before a record becomes eligible for compaction, in milliseconds, regardless of " +
			"min.cleanable.dirty.ratio. Segments roll at least this often.",
		number(1, math.MaxInt64, func(c *TopicConfig, n int64) { c.CompactionLate = milliseconds(n) })},
	{"max.message.bytes", "1048588",
		"Maximum size of a record batch as stored, in bytes. From 1 KiB to 32 MiB. Queues default to 1114112, and " +
			"topics that store MQTT messages to 4210688.",
		parseMaxMessage},
	{MaxUnsettledBytes, "0",
		"Backlog limit of a queue partition: new messages are refused while this many bytes follow the segment with " +
			"the oldest unacknowledged message. 0: no limit. Flotilla-specific.",
		number(0, math.MaxInt64, func(c *TopicConfig, n int64) { c.UnsettledBytes = n })},
	{timestampAfterMax, noLimit,
		"How far a record's timestamp may be ahead of the leader's clock, in milliseconds (default no limit; Kafka's is " +
			"1 hour). A batch beyond it is refused. Ignored with LogAppendTime.",
		number(0, math.MaxInt64, func(c *TopicConfig, n int64) { c.TimestampAfterMax = timestampLimit(n) })},
	{timestampBeforeMax, noLimit,
		"How far a record's timestamp may be behind the leader's clock, in milliseconds (default no limit). A batch " +
			"beyond it is refused. Ignored with LogAppendTime.",
		number(0, math.MaxInt64, func(c *TopicConfig, n int64) { c.TimestampBeforeMax = timestampLimit(n) })},
	{"message.timestamp.type", "CreateTime",
		"CreateTime keeps the producer's timestamps; LogAppendTime replaces them with the leader's clock.",
		choice(func(c *TopicConfig) *bool { return &c.LogAppendTime }, "LogAppendTime", "CreateTime")},
	{"min.cleanable.dirty.ratio", "0.5",
		"Fraction of uncompacted bytes above which a replica is compacted, from 0 to 1. Lower values save disk space " +
			"and cost more I/O.",
		parseRatio},
	{"min.compaction.lag.ms", "0",
		"Minimum age of a record, by its timestamp, before compaction can remove it, in milliseconds.",
		number(0, math.MaxInt64, func(c *TopicConfig, n int64) { c.CompactionLag = milliseconds(n) })},
	{MinInsyncReplicas, "1", // of a topic: its quorum, see defaultOf
		"Minimum number of replicas that store a record before it is acknowledged. Always a majority; higher values " +
			"are refused.",
		number(1, maxReplicas, ignored)},
	{AutoPartitionsRate, "10485760",
		"The write throughput per partition above which partitions.auto.max adds partitions, in bytes per second as " +
			"stored (default 10 MiB). A partition above it is reported as hot. From 1 KiB to 1 TiB. Flotilla-specific.",
		number(1<<10, 1<<40, ignored)},
	{AutoPartitionsMax, "0",
		"The partition count up to which the topic grows automatically under load. Growth moves keys to other " +
			"partitions, so their order is lost. 0: disabled. Flotilla-specific.",
		number(0, maxPartitionsPerTopic, ignored)},
	{AutoPartitionsWindow, "300000",
		"How long the throughput must stay high before each step of growth, in milliseconds (default 5 minutes). Up " +
			"to 1 day. Flotilla-specific.",
		number(1, 86_400_000, ignored)},
	{"queue", "false",
		"Whether the topic is a queue, whose records are delivered and acknowledged individually. Retention keeps " +
			"unacknowledged messages. Flotilla-specific, like all queue settings.",
		choice(func(c *TopicConfig) *bool { return &c.Queue.Enabled }, "true", "false")},
	{"queue.backoff.max.ms", "300000",
		"Maximum backoff before a failed message is redelivered, in milliseconds (default 5 minutes).",
		number(0, maxLockMs, func(c *TopicConfig, n int64) { c.Queue.BackoffMax = milliseconds(n) })},
	{"queue.backoff.ms", "1000",
		"Initial backoff before a failed message is redelivered, in milliseconds. It doubles with each failure.",
		number(0, maxLockMs, func(c *TopicConfig, n int64) { c.Queue.Backoff = milliseconds(n) })},
	{DeadLetterTopic, "",
		"Dead-letter topic for messages that are rejected or reach queue.max.deliveries. If empty, messages are " +
			"redelivered until accepted, and rejected messages are dropped.",
		parseDeadLetter},
	{"queue.dedup.ms", "0",
		"Deduplication window, in milliseconds of message timestamps. Within it, each partition delivers one message " +
			"per ID (header flotilla-dedup). 0: disabled.",
		number(0, maxLockMs, func(c *TopicConfig, n int64) { c.Queue.Dedup = milliseconds(n) })},
	{"queue.delay.ms", "0",
		"Delay from a message's timestamp to its first delivery, in milliseconds. The header flotilla-due overrides " +
			"it. Up to 12 hours.",
		number(0, maxLockMs, func(c *TopicConfig, n int64) { c.Queue.Delay = milliseconds(n) })},
	{"queue.expire.ms", "0",
		"Time to live from a message's timestamp, in milliseconds. The header flotilla-expires can shorten it. Expired " +
			"messages go to queue.dead.letter.topic, even without active workers. 0: no expiry.",
		number(0, maxMs, func(c *TopicConfig, n int64) { c.Queue.Expire = milliseconds(n) })},
	{"queue.filter", "",
		"Filter on message headers: attributes:NAME, attributes.NAME = \"VALUE\", !=, hasPrefix(attributes.NAME, " +
			"\"VALUE\"), AND, OR, NOT and parentheses, as in Google Pub/Sub. Other messages are acknowledged " +
			"automatically. Empty: no filter.",
		parseFilter},
	{"queue.lock.ms", "30000",
		"Default lock duration (visibility timeout) of a delivered message, in milliseconds. Up to 12 hours.",
		number(1, maxLockMs, func(c *TopicConfig, n int64) { c.Queue.Lock = milliseconds(n) })},
	{"queue.max.deliveries", "5",
		"Number of delivery attempts before a message goes to queue.dead.letter.topic.",
		number(1, math.MaxInt32, func(c *TopicConfig, n int64) { c.Queue.Deliveries = int(n) })},
	{"queue.order", "none",
		"Delivery order. key: messages with the same key are delivered in order, to one worker at a time. none: no " +
			"ordering.",
		choice(func(c *TopicConfig) *bool { return &c.Queue.Order }, "key", "none")},
	{"queue.priorities", "false",
		"Whether messages with a higher priority (header flotilla-priority, 0 to 31; default 4) are delivered first. " +
			"Incompatible with queue.order, queue.dedup.ms or queue.delay.ms.",
		choice(func(c *TopicConfig) *bool { return &c.Queue.Priorities }, "true", "false")},
	{remoteCopyDisable, "false",
		"Whether uploads and local retention are paused, with the same effect as remote.storage.enable=false.",
		choice(func(c *TopicConfig) *bool { return &c.Tiering.CopyDisabled }, "true", "false")},
	{RemoteStorageEnable, "false",
		"Whether sealed segments are uploaded to the object store (tiered storage). Incompatible with compaction. " +
			"Turning it off deletes nothing, and uploaded records stay readable.",
		choice(func(c *TopicConfig) *bool { return &c.Tiering.Enabled }, "true", "false")},
	{"retention.bytes", "-1",
		"The size of a partition above which its oldest segments are deleted, in bytes. -1: no limit.",
		number(-1, math.MaxInt64, func(c *TopicConfig, n int64) { c.RetentionBytes = n })},
	{"retention.ms", "604800000",
		"How long a segment is retained after its newest record, in milliseconds (default 7 days). -1: no limit.",
		number(-1, math.MaxInt64, func(c *TopicConfig, n int64) { c.RetentionAge = milliseconds(n) })},
	{"segment.bytes", "134217728",
		"The size at which the log rolls a new segment, in bytes (default 128 MiB; Kafka's is 1 GiB). Retention works " +
			"on whole segments. From 64 KiB to 2 GiB.",
		number(64<<10, 2<<30, func(c *TopicConfig, n int64) { c.SegmentBytes = n })},
	{"segment.ms", "604800000",
		"The age at which the log rolls a new segment even if the last is not full, in milliseconds (default 7 days).",
		number(1, math.MaxInt64, func(c *TopicConfig, n int64) { c.SegmentAge = milliseconds(n) })},
	{SubscriptionsOnly, "",
		"Comma-separated subscriptions for which messages are retained. If set, workers must receive from a " +
			"subscription instead of the queue itself. Flotilla-specific.",
		func(c *TopicConfig, names string) error {
			c.Queue.Only = names
			return nil
		}},
	{"unclean.leader.election.enable", "false",
		"Whether a replica that may lack acknowledged records can lead. It never can, so only false is accepted.",
		only("a replica that may lack acknowledged records never leads", "false")},
	{ValueValidationLevel, "id",
		"What " + ValueValidation + " checks. id: the schema ID. payload: the value must also decode. Flotilla-specific.",
		parseValidationLevel},
})

// The bounds of max.message.bytes.
const (
	minMessageBytes = 1 << 10
	maxMessageBytes = 32 << 20
)

// MaxUnsettledBytes is the setting that bounds the space of a queue.
const MaxUnsettledBytes = "max.unsettled.bytes"

// SubscriptionsOnly is the setting of a queue that has no workers of its own.
const SubscriptionsOnly = "subscriptions.only"

// DeadLetterTopic is the setting that names a queue's dead-letter topic.
const DeadLetterTopic = "queue.dead.letter.topic"

// maxLockMs is the longest lock of a message, and the longest pause before it is given out again: 12 hours.
const maxLockMs = int64(api.MaxLock / time.Millisecond)

// maxMs is the longest time in milliseconds that a time.Duration holds.
const maxMs = math.MaxInt64 / int64(time.Millisecond)

func milliseconds(n int64) time.Duration {
	if n < 0 {
		return -1
	}
	return time.Duration(min(n, maxMs)) * time.Millisecond
}

const timestampAfterMax, timestampBeforeMax = "message.timestamp.after.max.ms", "message.timestamp.before.max.ms"

func timestampLimit(ms int64) time.Duration {
	if ms > maxMs {
		return 0
	}
	return max(milliseconds(ms), 1)
}

func number(least, most int64, store func(*TopicConfig, int64)) func(*TopicConfig, string) error {
	return func(c *TopicConfig, value string) error {
		n, err := strconv.ParseInt(value, 10, 64)
		if err != nil || n < least || n > most {
			return fmt.Errorf("it must be a whole number from %d to %d", least, most)
		}
		store(c, n)
		return nil
	}
}

func oneOf(field func(*TopicConfig) *string, values ...string) func(*TopicConfig, string) error {
	return func(c *TopicConfig, value string) error {
		if !slices.Contains(values, value) {
			return fmt.Errorf("it must be one of: %s", strings.Join(values, ", "))
		}
		*field(c) = value
		return nil
	}
}

// choice is a setting with two values, the first of which is true.
func choice(field func(*TopicConfig) *bool, yes, no string) func(*TopicConfig, string) error {
	return func(c *TopicConfig, value string) error {
		if value != yes && value != no {
			return fmt.Errorf("it must be %s or %s", yes, no)
		}
		*field(c) = value == yes
		return nil
	}
}

// parseCleanup takes a list, as Kafka has it.
func parseCleanup(c *TopicConfig, value string) error {
	policies := strings.Split(strings.ReplaceAll(value, " ", ""), ",")
	for _, p := range policies {
		if p != "delete" && p != "compact" && value != "" {
			return fmt.Errorf("it must be delete, compact or both, separated by a comma")
		}
	}
	c.CleanupPolicy = strings.Join(policies, ",")
	c.Deletes, c.Compacts = slices.Contains(policies, "delete"), slices.Contains(policies, "compact")
	return nil
}

func parseDeadLetter(c *TopicConfig, value string) error {
	c.Queue.DeadLetter = value
	if value == "" {
		return nil
	}
	return ValidateTopicName(value)
}

func parseFilter(c *TopicConfig, value string) error {
	c.Queue.Filter = value
	_, err := filter.Parse(value)
	return err
}

func parseRatio(c *TopicConfig, value string) error {
	f, err := strconv.ParseFloat(value, 64)
	if err != nil || !(f >= 0 && f <= 1) {
		return fmt.Errorf("it must be a number from 0 to 1")
	}
	c.DirtyRatio = f
	return nil
}

func parseCompression(c *TopicConfig, value string) error {
	check := oneOf(func(c *TopicConfig) *string { return &c.Compression }, "producer", "none", "uncompressed", "gzip",
		"snappy", "lz4", "zstd")
	if err := check(c, value); err != nil {
		return err
	}
	if value == "uncompressed" { // Kafka's word for it in topic settings
		c.Compression = "none"
	}
	return nil
}

func parseMaxMessage(c *TopicConfig, value string) error {
	return number(minMessageBytes, maxMessageBytes, func(c *TopicConfig, n int64) { c.MaxMessageBytes = int(n) })(c, value)
}

// Config returns the topic's settings in effect. Values that this release does not accept (written by another one)
// count as not set.
func (t *Topic) Config() TopicConfig {
	c := defaultConfig()
	for _, s := range settings {
		if value, ok := t.Settings[s.key]; ok && s.parse(&c, value) != nil {
			_ = s.parse(&c, s.def)
		}
	}
	if !c.Tiering.Enabled {
		c.Tiering = TieringConfig{}
	}
	if c.Queue.Enabled && t.Settings["max.message.bytes"] == "" {
		c.MaxMessageBytes = queueMessageBytes
	}
	if n := topicrules.MessageBytes(t.forRules()); n > 0 && t.Settings["max.message.bytes"] == "" {
		c.MaxMessageBytes = n
	}
	return c
}

// queueMessageBytes is the default max.message.bytes of a queue. It holds a message of 1 MiB with its headers.
const queueMessageBytes = 1<<20 + 64<<10

// defaultConfig is that of a topic without settings. It is parsed once: queues ask for their settings with each call.
var defaultConfig = sync.OnceValue(func() (c TopicConfig) {
	for _, s := range settings {
		_ = s.parse(&c, s.def) // a test makes sure that defaults parse
	}
	return c
})

// DescribeSettings lists the settings in effect on a topic with that many replicas, by key, with their documentation.
// Those of granted, and notes, are listed where they are set.
// replicas is one optional value; without it, min.insync.replicas is that of a single replica.
func DescribeSettings(set map[string]string, replicas ...int) []api.TopicSetting {
	var out []api.TopicSetting
	for _, s := range settings {
		value, ok := set[s.key]
		if !ok {
			value = defaultOf(s, set, cmp.Or(replicas...))
		}
		out = append(out, api.TopicSetting{Key: s.key, Value: value, IsDefault: !ok, Documentation: s.doc})
	}
	for _, s := range granted {
		if value, ok := set[s.key]; ok {
			out = append(out, api.TopicSetting{Key: s.key, Value: value, Documentation: s.doc})
		}
	}
	for key, value := range Notes(set) {
		out = append(out, api.TopicSetting{Key: key, Value: value, Documentation: docOfNote(key)})
	}
	slices.SortFunc(out, func(a, b api.TopicSetting) int { return strings.Compare(a.Key, b.Key) })
	return out
}

// defaultOf is what a topic with that many replicas has where it does not set s.
func defaultOf(s setting, set map[string]string, replicas int) string {
	if s.key == "max.message.bytes" && (&Topic{Settings: set}).Config().Queue.Enabled {
		return strconv.Itoa(queueMessageBytes)
	}
	if s.key == MinInsyncReplicas {
		return strconv.Itoa(Majority(replicas))
	}
	return s.def
}

// Majority is how many of a partition's replicas have a record before it is acknowledged.
func Majority(replicas int) int { return replicas/2 + 1 }

// CheckMessageBytes refuses to allow larger messages than brokers take: CodeInvalidConfig.
func CheckMessageBytes(key string, set map[string]string, most int) error {
	if n, err := strconv.Atoi(set[key]); err == nil && n > most {
		return api.Errorf(api.CodeInvalidConfig, "%s=%d: this cluster accepts messages of at most %d bytes", key, n, most)
	}
	return nil
}

// ValidateSettings returns CodeInvalidConfig naming the first (by key) unknown key or bad value.
func ValidateSettings(set map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(set)) {
		s, ok := findSetting(key)
		if !ok {
			return unknownSetting(key)
		}
		if err := s.parse(&TopicConfig{}, set[key]); err != nil {
			return api.Errorf(api.CodeInvalidConfig, "%s=%q: %v", key, set[key], err)
		}
	}
	return nil
}

func findSetting(key string) (setting, bool) {
	for _, table := range [][]setting{settings, granted} {
		if i := slices.IndexFunc(table, func(s setting) bool { return s.key == key }); i >= 0 {
			return table[i], true
		}
	}
	if isNote(key) {
		return setting{key: key, doc: docOfNote(key), parse: parseNote}, true
	}
	return setting{}, false
}

func unknownSetting(key string) error {
	keys := make([]string, len(settings))
	for i, s := range settings {
		keys[i] = s.key
	}
	return api.Errorf(api.CodeInvalidConfig, "there is no topic setting %q; known are: %s, and %sNAME", key,
		strings.Join(keys, ", "), api.TagPrefix)
}
