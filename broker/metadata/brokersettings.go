package metadata

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
)

// Settings of brokers that can be changed at run time. Most are defaults of topic settings: what a topic does not set
// itself, it inherits from the broker that has the replica, as in Kafka.

// BrokerSettingDef is one line of the table of broker settings.
type BrokerSettingDef struct {
	Key, Doc string
	Type     api.ConfigType
	// Topic is the topic setting that this is the default of; empty: none.
	Topic string
	parse func(value string) error
}

// inherited maps topic settings to the broker settings that are their defaults.
var inherited = map[string]string{
	"cleanup.policy":            "log.cleanup.policy",
	"compression.type":          "compression.type",
	"delete.retention.ms":       "log.cleaner.delete.retention.ms",
	"max.compaction.lag.ms":     "log.cleaner.max.compaction.lag.ms",
	"min.cleanable.dirty.ratio": "log.cleaner.min.cleanable.ratio",
	"min.compaction.lag.ms":     "log.cleaner.min.compaction.lag.ms",
	"max.message.bytes":         "message.max.bytes",
	"message.timestamp.type":    "log.message.timestamp.type",
	"retention.bytes":           "log.retention.bytes",
	"retention.ms":              "log.retention.ms",
	"segment.bytes":             "log.segment.bytes",
	"segment.ms":                "log.roll.ms",
	timestampAfterMax:           "log." + timestampAfterMax,
	timestampBeforeMax:          "log." + timestampBeforeMax,

	"unclean.leader.election.enable": "unclean.leader.election.enable",
}

// IsCompacted says whether compaction runs on the topic. It never does on a queue, although two changes at the same
// time can give a topic both settings.
func (c TopicConfig) IsCompacted() bool { return c.Compacts && !c.Queue.Enabled }

// inherits finds the broker setting that is the default of a topic's. A queue has its own cleanup.policy: compaction
// would remove messages before they are settled.
func inherits(key string, queue bool) (string, bool) {
	name, ok := inherited[key]
	return name, ok && !(queue && key == "cleanup.policy")
}

// The settings of brokers that are not defaults of topic settings.
const (
	AutoCreateTopics         = "auto.create.topics.enable"
	AutoLeaderRebalance      = "auto.leader.rebalance.enable"
	CatchUpRate              = "leader.replication.throttled.rate"
	CompactionRate           = "log.cleaner.io.max.bytes.per.second"
	DefaultPartitions        = "num.partitions"
	DefaultReplicationFactor = "default.replication.factor"
	FollowerRate             = "follower.replication.throttled.rate"
	MinInsyncReplicas        = "min.insync.replicas" // also of topics, which do not inherit it
	RebuildDiffering         = "rebuild.differing.replicas"
	ScrubRate                = "scrub.bytes.per.second"
)

// minCatchUpRate is the least that moves of replicas can do with, in bytes per second.
const minCatchUpRate = 1 << 20

// BrokerSettings is the table of the settings that can be changed at run time, by key.
var BrokerSettings = brokerSettings()

func brokerSettings() []BrokerSettingDef {
	out := []BrokerSettingDef{
		{AutoCreateTopics, "Whether unknown topics are created when a Kafka client requests them.",
			api.ConfigBool, "", parseBool},
		{AutoLeaderRebalance,
			"Whether leadership automatically returns to the preferred leader (the first replica) of each partition.",
			api.ConfigBool,
			"", parseBool},
		{CatchUpRate,
			"Replication throttle for new and lagging replicas, in bytes per second per broker. Live replication is not " +
				"counted. At least 1 MiB; -1: no limit.",
			api.ConfigLong, "", wholeNumber(minCatchUpRate, 1<<62, -1)},
		{CompactionRate,
			"Maximum read and write rate of compaction, in bytes per second per broker. -1: no limit.",
			api.ConfigLong, "", wholeNumber(1, 1<<62, -1)},
		{DefaultPartitions, "Default number of partitions for new topics.", api.ConfigInt,
			"", wholeNumber(1, maxPartitionsPerTopic)},
		{DefaultReplicationFactor, "Default replication factor for new topics.", api.ConfigInt,
			"", wholeNumber(1, maxReplicas)},
		{FollowerRate,
			"Ignored: only the leader throttles, using " + CatchUpRate + ". Kafka's tools set both.",
			api.ConfigLong, "", wholeNumber(0, math.MaxInt64, -1)},
		{MinInsyncReplicas,
			"Minimum number of replicas that store a record before it is acknowledged, for topics with the default " +
				"replication factor. Always a majority.",
			api.ConfigInt, "", wholeNumber(1, maxReplicas)},
		{RebuildDiffering,
			"Whether a replica that has diverged from the quorum is rebuilt. If false, it is only reported. " +
				"Flotilla-specific.",
			api.ConfigBool, "", parseBool},
		{ScrubRate,
			"Read rate of the scrub, the background check for corruption, in bytes per second. -1: disabled. " +
				"Flotilla-specific.",
			api.ConfigLong, "", wholeNumber(1, 1<<62, -1)},
	}
	out = slices.Concat(out, loadBalanceSettings, setAsideSettings, protocolSettings())
	for _, s := range GroupSettings {
		out = append(out, BrokerSettingDef{s.Broker, "The default of " + s.Key + " for groups that do not set it. " + s.Doc,
			s.Type, "", s.parse})
	}
	for _, s := range settings {
		key, ok := inherited[s.key]
		if !ok {
			continue
		}
		parse := s.parse
		out = append(out, BrokerSettingDef{key, "The default of " + s.key + " for topics that do not set it. " + s.doc,
			TopicSettingType(s.key), s.key,
			func(value string) error { return parse(&TopicConfig{}, value) }})
	}
	slices.SortFunc(out, func(a, b BrokerSettingDef) int { return strings.Compare(a.Key, b.Key) })
	return out
}

func parseBool(value string) error {
	if value != "true" && value != "false" {
		return api.Errorf(api.CodeInvalidConfig, "it must be true or false")
	}
	return nil
}

// wholeNumber parses numbers from least to most, and those named besides.
func wholeNumber(least, most int64, besides ...int64) func(string) error {
	return func(value string) error {
		n, err := strconv.ParseInt(value, 10, 64)
		if err != nil || (n < least || n > most) && !slices.Contains(besides, n) {
			return api.Errorf(api.CodeInvalidConfig, "it must be a whole number from %d to %d", least, most)
		}
		return nil
	}
}

// TopicSettingType is the type of a topic setting.
func TopicSettingType(key string) api.ConfigType {
	switch key {
	case "cleanup.policy", "follower.replication.throttled.replicas", "leader.replication.throttled.replicas":
		return api.ConfigList
	case "max.message.bytes", "segment.bytes", MinInsyncReplicas, "compression.gzip.level", "compression.lz4.level",
		"compression.zstd.level", "index.interval.bytes", "max.decompressed.message.bytes", "segment.index.bytes":
		return api.ConfigInt
	case "min.cleanable.dirty.ratio":
		return api.ConfigDouble
	}
	s, ok := findSetting(key)
	if !ok {
		return api.ConfigString
	}
	if _, err := strconv.ParseInt(s.def, 10, 64); err == nil {
		return api.ConfigLong
	}
	if parseBool(s.def) == nil {
		return api.ConfigBool
	}
	return api.ConfigString
}

// TopicSettingDefault is the program's default of a topic setting; empty if there is no such setting.
func TopicSettingDefault(key string) string {
	s, _ := findSetting(key)
	return s.def
}

func findBrokerSetting(key string) (BrokerSettingDef, bool) {
	i := slices.IndexFunc(BrokerSettings, func(s BrokerSettingDef) bool { return s.Key == key })
	if i < 0 {
		return BrokerSettingDef{}, false
	}
	return BrokerSettings[i], true
}

// ValidateBrokerSettings returns CodeInvalidConfig naming the first (by key) unknown key or bad value.
func ValidateBrokerSettings(set map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(set)) {
		s, ok := findBrokerSetting(key)
		if !ok {
			return unknownBrokerSetting(key)
		}
		if err := s.parse(set[key]); err != nil {
			return api.Errorf(api.CodeInvalidConfig, "%s=%q: %v", key, set[key], err)
		}
	}
	return nil
}

func unknownBrokerSetting(key string) error {
	keys := make([]string, len(BrokerSettings))
	for i, s := range BrokerSettings {
		keys[i] = s.Key
	}
	return api.Errorf(api.CodeInvalidConfig, "there is no broker setting %q that can be altered; there are: %s", key,
		strings.Join(keys, ", "))
}

// scope is the key of State.BrokerSettings for a broker, or, with api.NoBroker, for all.
func scope(id api.BrokerID) string {
	if id == api.NoBroker {
		return ""
	}
	return strconv.Itoa(int(id))
}

// SetAt returns what is set at run time for a broker alone, or, with api.NoBroker, for all. It must not be changed.
func (s *State) SetAt(id api.BrokerID) map[string]string { return s.BrokerSettings[scope(id)] }

// BrokerValues lists what is set at run time for a setting of a broker, the value in effect first. Values that this
// release does not accept count as not set.
func (s *State) BrokerValues(id api.BrokerID, key string) []api.ConfigValue {
	def, ok := findBrokerSetting(key)
	if !ok {
		return nil
	}
	var out []api.ConfigValue
	for _, at := range []struct {
		id     api.BrokerID
		source api.ConfigSource
	}{{id, api.SourceDynamicBroker}, {api.NoBroker, api.SourceDynamicDefault}} {
		if v, ok := s.SetAt(at.id)[key]; ok && def.parse(v) == nil {
			out = append(out, api.ConfigValue{Key: key, Value: v, Source: at.source})
		}
	}
	return out
}

// BrokerValue is the first of BrokerValues, if there are any.
func (s *State) BrokerValue(id api.BrokerID, key string) (string, bool) {
	if list := s.BrokerValues(id, key); len(list) > 0 {
		return list[0].Value, true
	}
	return "", false
}

// TopicConfig returns a topic's settings in effect on a broker.
func (s *State) TopicConfig(t *Topic, id api.BrokerID) TopicConfig {
	c := t.Config()
	if len(s.BrokerSettings) == 0 {
		return c
	}
	for _, own := range settings {
		key, ok := inherits(own.key, c.Queue.Enabled)
		if v, set := t.Settings[own.key]; !ok || set && own.parse(&TopicConfig{}, v) == nil {
			continue
		}
		if v, ok := s.BrokerValue(id, key); ok {
			_ = own.parse(&c, v) // BrokerValue has tried
		}
	}
	return c
}

// DescribeTopicSettings is DescribeSettings with what a broker has for the settings that the topic does not set, and
// all sources.
func (s *State) DescribeTopicSettings(set map[string]string, replicas int, id api.BrokerID) []api.TopicSetting {
	out, queue := DescribeSettings(set, replicas), (&Topic{Settings: set}).Config().Queue.Enabled
	for i := range out {
		t := &out[i]
		t.Type = TopicSettingType(t.Key)
		if !t.IsDefault {
			t.Synonyms = append(t.Synonyms, api.ConfigValue{Key: t.Key, Value: t.Value, Source: api.SourceTopic})
		}
		name := t.Key
		if key, ok := inherits(t.Key, queue); ok {
			name = key
			t.Synonyms = append(t.Synonyms, s.BrokerValues(id, key)...)
		}
		own, _ := findSetting(t.Key)
		t.Synonyms = append(t.Synonyms,
			api.ConfigValue{Key: name, Value: defaultOf(own, set, replicas), Source: api.SourceDefault})
		t.Value, t.Source = t.Synonyms[0].Value, t.Synonyms[0].Source
	}
	return out
}

// AlterBroker sets and unsets settings of a broker, or, with api.NoBroker, of all. CodeUnknownBroker,
// CodeInvalidConfig.
type AlterBroker struct {
	Broker api.BrokerID      `json:"broker"`
	Set    map[string]string `json:"set,omitempty"`
	Unset  []string          `json:"unset,omitempty"`
	// Objects needs feature.Catalog.
	Objects []catalog.Write `json:"objects,omitempty"`
}

func (*AlterBroker) kind() string { return "alter-broker" }

func (c *AlterBroker) check(s *State) error {
	if err := catalog.Check(s.Level, catalog.ClusterScope, c.Objects); err != nil {
		return err
	}
	if err := ValidateBrokerSettings(c.Set); err != nil {
		return err
	}
	for _, key := range c.Unset {
		// What another release has set can be unset.
		if _, known := findBrokerSetting(key); !known && s.SetAt(c.Broker)[key] == "" {
			return unknownBrokerSetting(key)
		}
	}
	if err := c.checkProtocolLevels(s.Level); err != nil {
		return err
	}
	if err := c.checkSetAside(s); err != nil {
		return err
	}
	return c.checkScope()
}

func (c *AlterBroker) apply(ch *change) (Result, error) {
	if c.Broker != api.NoBroker && ch.s.Brokers[c.Broker] == nil {
		return Result{}, api.Errorf(api.CodeUnknownBroker, "there is no broker %d", c.Broker)
	}
	old := ch.s.SetAt(c.Broker)
	next := cloneMap(old)
	for _, key := range c.Unset {
		delete(next, key)
	}
	maps.Copy(next, c.Set)
	if !maps.Equal(next, old) {
		ch.setBrokerSettings(c.Broker, next)
	}
	if key, _ := inherits("cleanup.policy", false); next[key] != old[key] {
		if err := ch.s.checkGrowthWithDefaults(); err != nil {
			return Result{}, err
		}
	}
	return Result{}, ch.writeClusterObjects(c.Objects)
}

func (ch *change) setBrokerSettings(id api.BrokerID, set map[string]string) {
	ch.s.BrokerSettings, ch.dirty = cloneMap(ch.s.BrokerSettings), true
	if len(set) == 0 {
		delete(ch.s.BrokerSettings, scope(id))
	} else {
		ch.s.BrokerSettings[scope(id)] = set
	}
}
