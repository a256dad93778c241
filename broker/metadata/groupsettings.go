package metadata

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
)

// Settings of consumer groups in Kafka's newer protocol, and of share groups. What a group does not set, it inherits
// from the brokers.

// The settings of groups.
const (
	ConsumerSession   = "consumer.session.timeout.ms"
	ConsumerHeartbeat = "consumer.heartbeat.interval.ms"
	ShareReset        = "share.auto.offset.reset"
	ShareDeliveries   = "share.delivery.count.limit"
	ShareIsolation    = "share.isolation.level"
	ShareLock         = "share.record.lock.duration.ms"
	ShareDeadLetter   = "errors.deadletterqueue.topic.name"
	ShareDeadCopy     = "errors.deadletterqueue.copy.record.enable"

	// These need feature.ShareSettings.
	ShareHeartbeat       = "share.heartbeat.interval.ms"
	ShareLocks           = "share.partition.max.record.locks"
	ShareRenew           = "share.renew.acknowledge.enable"
	ShareSession         = "share.session.timeout.ms"
	consumerAssignmentMs = "consumer.assignment.interval.ms"
	shareAssignmentMs    = "share.assignment.interval.ms"
)

// needsShareSettings reports whether only brokers with feature.ShareSettings know a group setting, or its default.
func needsShareSettings(key, value string) bool {
	switch strings.TrimPrefix(key, "group.") {
	case ShareHeartbeat, ShareLocks, ShareRenew, ShareSession, consumerAssignmentMs, shareAssignmentMs:
		return true
	case ShareReset:
		return strings.HasPrefix(value, byDuration)
	}
	return false
}

// defaultsFrom names the setting whose value is the default of another. Earlier releases have no share.* timeouts, and
// operators have set consumer.* for their share groups.
var defaultsFrom = map[string]string{ShareSession: ConsumerSession, ShareHeartbeat: ConsumerHeartbeat}

const assignedAtOnce = "Ignored: each change of a group gets its assignment at once."

// ShareEarliest is the value of ShareReset with which a share group begins with the oldest record.
const ShareEarliest = "earliest"

// GroupSettingDef is one line of the table of group settings.
type GroupSettingDef struct {
	Key, Broker string // Broker is the broker setting that is the default
	Doc         string
	Default     string
	Type        api.ConfigType
	parse       func(value string) error
}

// GroupSettings is the table of the settings of groups, by key.
var GroupSettings = append([]GroupSettingDef{
	{consumerAssignmentMs, "group." + consumerAssignmentMs, assignedAtOnce, "0", api.ConfigInt, wholeNumber(0, 15_000)},
	{ConsumerHeartbeat, "group." + ConsumerHeartbeat,
		"Heartbeat interval for the consumer protocol (KIP-848), in milliseconds.", "5000",
		api.ConfigInt, wholeNumber(1000, 15_000)},
	{ConsumerSession, "group." + ConsumerSession,
		"Session timeout for the consumer protocol (KIP-848), in milliseconds.", "45000", api.ConfigInt,
		wholeNumber(6000, 30*60_000)},
	{ShareDeadCopy, "group." + ShareDeadCopy,
		"Whether a share group's dead letters include the record's key, value and headers. If false, they only have " +
			"headers that locate the record.",
		"false", api.ConfigBool, parseBool},
	{ShareDeadLetter, "group." + ShareDeadLetter,
		"Dead-letter topic for records that a share group rejects or that reach the delivery limit. Empty: disabled.",
		"", api.ConfigString, func(value string) error { return parseDeadLetter(&TopicConfig{}, value) }},
	{shareAssignmentMs, "group." + shareAssignmentMs, assignedAtOnce, "0", api.ConfigInt, wholeNumber(0, 15_000)},
	{ShareReset, "group." + ShareReset,
		"Initial position of a share group in a partition: latest, earliest, or by_duration:PnDTnHnMn.nS for the first " +
			"record whose timestamp is at most that old.",
		"latest", api.ConfigString, parseShareReset},
	{ShareDeliveries, "group." + ShareDeliveries, "Maximum number of delivery attempts for a record in a share group.",
		"5",
		api.ConfigInt, wholeNumber(1, 1000)},
	{ShareHeartbeat, "group." + ShareHeartbeat, "Heartbeat interval for share groups, in milliseconds.", "5000",
		api.ConfigInt, wholeNumber(1000, 15_000)},
	{ShareIsolation, "group." + ShareIsolation,
		"Isolation level of share groups. Only read_committed is supported.", "read_committed",
		api.ConfigString, among("read_committed")},
	{ShareLocks, "group." + ShareLocks,
		"Maximum number of records that a share group's members have locked in a partition (default no limit; Kafka's " +
			"is 2000). Simultaneous fetches can exceed it.",
		"2147483647", api.ConfigInt, wholeNumber(100, math.MaxInt32)},
	{ShareLock, "group." + ShareLock,
		"How long a record stays locked to a share group member before it is redelivered, in milliseconds.", "30000",
		api.ConfigInt, wholeNumber(1000, api.MaxLock.Milliseconds())},
	{ShareRenew, "group." + ShareRenew, "Whether members of a share group may renew their locks.", "true",
		api.ConfigBool, parseBool},
	{ShareSession, "group." + ShareSession, "Session timeout for share groups, in milliseconds.", "45000",
		api.ConfigInt, wholeNumber(6000, 30*60_000)},
}, streamsSettings...)

func among(values ...string) func(string) error {
	return func(value string) error {
		if !slices.Contains(values, value) {
			return api.Errorf(api.CodeInvalidConfig, "it must be %s", strings.Join(values, " or "))
		}
		return nil
	}
}

// OwnSetting is one that no other group has because of that: a note, or a setting of topics that subscriptions and
// share groups can have, too. Where they do not set it, they have their topic's, or that of all share groups.
func OwnSetting(key string) (GroupSettingDef, bool) {
	if key == PausedTopics {
		return pausedTopicsSetting, true
	}
	if isGroupNote(key) {
		return GroupSettingDef{Key: key, Doc: noteDoc, Type: api.ConfigString,
			parse: func(value string) error { return parseNote(nil, value) }}, true
	}
	s, ok := findSetting(key)
	return GroupSettingDef{Key: key, Doc: s.doc, Default: s.def, Type: TopicSettingType(key),
		parse: func(value string) error { return s.parse(&TopicConfig{}, value) }}, ok && strings.HasPrefix(key, queuePrefix)
}

// SettingsOf lists what groups can set, and what this one has set besides.
func (s *State) SettingsOf(group string) []GroupSettingDef {
	out := slices.Clone(GroupSettings)
	for _, key := range slices.Sorted(maps.Keys(s.Group(group))) {
		if def, ok := OwnSetting(key); ok {
			out = append(out, def)
		}
	}
	return out
}

func findGroupSetting(key string) (GroupSettingDef, error) {
	if def, ok := OwnSetting(key); ok {
		return def, nil
	}
	i := slices.IndexFunc(GroupSettings, func(s GroupSettingDef) bool { return s.Key == key })
	if i < 0 {
		keys := make([]string, len(GroupSettings))
		for i, s := range GroupSettings {
			keys[i] = s.Key
		}
		return GroupSettingDef{}, api.Errorf(api.CodeInvalidConfig,
			"there is no group setting %q; there are: %s, and those of queues (%s...)", key,
			strings.Join(keys, ", "), queuePrefix)
	}
	return GroupSettings[i], nil
}

// GroupValues lists the values that a setting has for a group of which a broker is the coordinator, the one in effect
// first. There is at least one for those that SettingsOf lists.
func (s *State) GroupValues(group string, id api.BrokerID, def GroupSettingDef) []api.ConfigValue {
	var out []api.ConfigValue
	if v, ok := s.Group(group)[def.Key]; ok && def.parse(v) == nil {
		out = append(out, api.ConfigValue{Key: def.Key, Value: v, Source: api.SourceGroup})
	}
	if def.Broker == "" {
		return out
	}
	if key, ok := defaultsFrom[def.Key]; ok {
		def.Default = s.GroupValue(group, id, key)
	}
	out = append(out, s.BrokerValues(id, def.Broker)...)
	return append(out, api.ConfigValue{Key: def.Broker, Value: def.Default, Source: api.SourceDefault})
}

// GroupValue returns the value in effect of one of GroupSettings, or "" for any other key.
func (s *State) GroupValue(group string, id api.BrokerID, key string) string {
	i := slices.IndexFunc(GroupSettings, func(def GroupSettingDef) bool { return def.Key == key })
	if i < 0 {
		return ""
	}
	return s.GroupValues(group, id, GroupSettings[i])[0].Value
}

// AlterGroup sets and unsets settings of a group, which need not exist yet. CodeInvalidConfig, CodePolicyViolation.
type AlterGroup struct {
	Group string            `json:"group"`
	New   bool              `json:"new,omitempty"` // CodeDuplicateResource if the group has settings
	Set   map[string]string `json:"set,omitempty"`
	Unset []string          `json:"unset,omitempty"`
	If    Fingerprint       `json:"if,omitempty"`
	// PushOwner, unless it is nil, becomes the owner if the group has a push endpoint. It needs feature.PushOwner.
	PushOwner *PushOwner `json:"push_owner,omitempty"`
	// Objects needs feature.Catalog.
	Objects []catalog.Write `json:"objects,omitempty"`
}

func (*AlterGroup) kind() string { return "alter-group" }

func (c *AlterGroup) check(s *State) error {
	if err := catalog.Check(s.Level, catalog.GroupScope, c.Objects); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(c.Set)) {
		def, err := findGroupSetting(key)
		if err != nil {
			return err
		}
		if err := def.parse(c.Set[key]); err != nil {
			return api.Errorf(api.CodeInvalidConfig, "%s=%q: %v", key, c.Set[key], err)
		}
	}
	return checkSameTenant(c.Group, c.Set)
}

func (c *AlterGroup) apply(ch *change) (Result, error) {
	if c.If != "" && c.If != ch.s.GroupFingerprint(c.Group) {
		return Result{Skipped: 1}, nil
	}
	old := ch.s.Group(c.Group)
	next := cloneMap(old)
	for _, key := range c.Unset {
		delete(next, key)
	}
	maps.Copy(next, c.Set)
	if c.New && len(old) > 0 {
		return Result{}, api.Errorf(api.CodeDuplicateResource, "there is a group %q already", c.Group)
	}
	if err := ch.s.admitGroup(c.Group, next); err != nil {
		return Result{}, err
	}
	if id := next[api.SubscriptionTopic]; id != "" {
		if err := ch.s.Topic(ch.s.SubscribedTopic(id)).CheckGrowthWith(c.Group, next); err != nil {
			return Result{}, err
		}
	}
	if err := ch.writeGroupObjects(c.Group, next, c.Objects); err != nil {
		return Result{}, err
	}
	if err := ch.s.checkSubscriptionQueue(c.Group, old, next); err != nil {
		return Result{}, err
	}
	c.applyPushOwner(ch, old, next)
	if maps.Equal(next, old) {
		return Result{}, nil
	}
	ch.dirty = true
	if len(next) == 0 {
		ch.removeGroup(c.Group)
	} else {
		ownTables(ch.s).groups.Put(nil, c.Group, next)
	}
	ch.updateRetained(old)
	return Result{}, nil
}

// removeGroup removes the settings of a group.
func (ch *change) removeGroup(name string) {
	ownTables(ch.s).groups.Remove(nil, name)
	for link := range ch.s.Mirrors {
		ch.markCopied(link, name, false)
	}
}
