package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// The settings of this broker: those of metadata.BrokerSettings, which can be altered while it runs, over what its
// configuration says, and some that are only told.

// value is the text of a setting in effect: altered at run time, else as configured.
func (b *Broker) value(key, configured string) string {
	if v, ok := b.node.State().BrokerValue(b.cfg.ID, key); ok {
		return v
	}
	return configured
}

func (b *Broker) number(key string, configured int64) int64 {
	n, err := strconv.ParseInt(b.value(key, ""), 10, 64)
	if err != nil { // not altered: what is stored was checked
		return configured
	}
	return n
}

func (b *Broker) flag(key string, configured bool) bool {
	return b.value(key, strconv.FormatBool(configured)) == "true"
}

// AutoCreateTopics implements api.Configs.
func (b *Broker) AutoCreateTopics() bool {
	return b.flag(metadata.AutoCreateTopics, b.cfg.AutoCreateTopics)
}

func (b *Broker) balancesLeaders() bool {
	return b.flag(metadata.AutoLeaderRebalance, b.cfg.AutoBalanceLeaders)
}

func (b *Broker) rebuildsDiffering() bool {
	return b.flag(metadata.RebuildDiffering, b.cfg.RebuildDiffering)
}

// scrubRate is in bytes per second; below 0: no scrubbing.
func (b *Broker) scrubRate() int64 {
	return b.number(metadata.ScrubRate, b.cfg.Scrub.BytesPerSecond)
}

// compactRate is in bytes per second; below 0: no limit.
func (b *Broker) compactRate() int64 {
	return b.number(metadata.CompactionRate, b.cfg.Compaction.BytesPerSecond)
}

func (b *Broker) defaultPartitions() int32 {
	return int32(b.number(metadata.DefaultPartitions, int64(b.cfg.DefaultPartitions)))
}

// defaultReplicationFactor is what was set, or 3 if the cluster has so many brokers.
func (b *Broker) defaultReplicationFactor() int16 {
	return b.defaultRF(int16(b.number(metadata.DefaultReplicationFactor, int64(b.cfg.DefaultReplicationFactor))))
}

// defaultRF is what was configured, or 3 if the cluster has so many brokers.
func (b *Broker) defaultRF(configured int16) int16 {
	if configured > 0 {
		return configured
	}
	brokers := b.cfg.BootstrapExpect
	present := 0
	for _, r := range b.node.State().Brokers {
		if !r.Draining {
			present++
		}
	}
	return int16(min(3, max(brokers, present, 1)))
}

// applyBrokerSettings hands on what parts of the broker do not look up themselves.
func (b *Broker) applyBrokerSettings() {
	b.log.Info("settings altered at run time", "now", describeSet(b.node.State().BrokerSettings))
	b.transport.SetCatchUpRate(b.number(metadata.CatchUpRate, b.cfg.CatchUpBytesPerSecond))
}

// configured is what the broker's own configuration says for the settings that can be altered; what it says nothing
// about is as the program has it.
func (b *Broker) configured() map[string]string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	return map[string]string{
		metadata.AutoCreateTopics:         strconv.FormatBool(b.cfg.AutoCreateTopics),
		metadata.AutoLeaderRebalance:      strconv.FormatBool(b.cfg.AutoBalanceLeaders),
		metadata.CatchUpRate:              number(b.cfg.CatchUpBytesPerSecond),
		metadata.CompactionRate:           number(b.cfg.Compaction.BytesPerSecond),
		metadata.DefaultPartitions:        number(int64(b.cfg.DefaultPartitions)),
		metadata.DefaultReplicationFactor: number(int64(b.defaultRF(b.cfg.DefaultReplicationFactor))),
		metadata.MinInsyncReplicas:        strconv.Itoa(b.defaultMajority()),
		metadata.RebuildDiffering:         strconv.FormatBool(b.cfg.RebuildDiffering),
		metadata.ScrubRate:                number(b.cfg.Scrub.BytesPerSecond),
	}
}

// programDefaults are the values that configured has where nothing was configured.
func (b *Broker) programDefaults() map[string]string {
	d := DefaultConfig()
	return map[string]string{
		metadata.AutoCreateTopics:         strconv.FormatBool(d.AutoCreateTopics),
		metadata.AutoLeaderRebalance:      strconv.FormatBool(d.AutoBalanceLeaders),
		metadata.CatchUpRate:              strconv.FormatInt(d.CatchUpBytesPerSecond, 10),
		metadata.CompactionRate:           strconv.FormatInt(d.Compaction.BytesPerSecond, 10),
		metadata.DefaultPartitions:        strconv.Itoa(int(d.DefaultPartitions)),
		metadata.DefaultReplicationFactor: strconv.Itoa(int(b.defaultRF(0))),
		metadata.MinInsyncReplicas:        strconv.Itoa(b.defaultMajority()),
		metadata.RebuildDiffering:         strconv.FormatBool(d.RebuildDiffering),
		metadata.FollowerRate:             "-1",
		metadata.ScrubRate:                strconv.FormatInt(d.Scrub.BytesPerSecond, 10),
	}
}

// TopicSettings implements api.Configs.
func (b *Broker) TopicSettings(ctx context.Context, name string) ([]api.TopicSetting, error) {
	t, err := b.route.FindTopic(ctx, name)
	if err != nil {
		return nil, err
	}
	return b.describeSettings(t.Settings, t.ReplicationFactor), nil
}

func (b *Broker) describeSettings(set map[string]string, rf int16) []api.TopicSetting {
	return b.node.State().DescribeTopicSettings(set, int(rf), b.cfg.ID)
}

// BrokerSettings implements api.Configs.
func (b *Broker) BrokerSettings(ctx context.Context, id api.BrokerID) ([]api.BrokerSetting, error) {
	b.route.Sync(ctx)
	if id == api.NoBroker {
		return b.settingsOfAll(), nil
	}
	if id != b.cfg.ID {
		return nil, api.Errorf(api.CodeInvalidRequest, "this is broker %d: ask broker %d for its settings", b.cfg.ID, id)
	}
	out := b.fixedSettings()
	configured, defaults := b.configured(), b.programDefaults()
	for _, def := range metadata.BrokerSettings {
		s := api.BrokerSetting{Type: def.Type, Documentation: def.Doc, Synonyms: b.node.State().BrokerValues(id, def.Key)}
		standard, ok := defaults[def.Key]
		if i := slices.IndexFunc(metadata.GroupSettings,
			func(g metadata.GroupSettingDef) bool { return g.Broker == def.Key }); i >= 0 {
			standard, ok = metadata.GroupSettings[i].Default, true
		}
		if !ok {
			standard = metadata.TopicSettingDefault(def.Topic)
		}
		if v, ok := configured[def.Key]; ok && v != standard {
			s.Synonyms = append(s.Synonyms, api.ConfigValue{Key: def.Key, Value: v, Source: api.SourceStaticBroker})
		}
		s.Synonyms = append(s.Synonyms, api.ConfigValue{Key: def.Key, Value: standard, Source: api.SourceDefault})
		s.ConfigValue = s.Synonyms[0]
		out = append(out, s)
	}
	slices.SortFunc(out, func(x, y api.BrokerSetting) int { return strings.Compare(x.Key, y.Key) })
	return out, nil
}

// settingsOfAll are those that are set for all brokers.
func (b *Broker) settingsOfAll() []api.BrokerSetting {
	var out []api.BrokerSetting
	set := b.node.State().SetAt(api.NoBroker)
	for _, def := range metadata.BrokerSettings {
		if v, ok := set[def.Key]; ok {
			value := api.ConfigValue{Key: def.Key, Value: v, Source: api.SourceDynamicDefault}
			out = append(out, api.BrokerSetting{ConfigValue: value, Type: def.Type, Documentation: def.Doc,
				Synonyms: []api.ConfigValue{value}})
		}
	}
	return out
}

// fixedSettings cannot be altered.
func (b *Broker) fixedSettings() []api.BrokerSetting {
	var out []api.BrokerSetting
	add := func(key, value string, kind api.ConfigType, source api.ConfigSource, doc string) {
		v := api.ConfigValue{Key: key, Value: value, Source: source}
		out = append(out, api.BrokerSetting{ConfigValue: v, Type: kind, ReadOnly: true, Documentation: doc,
			Synonyms: []api.ConfigValue{v}})
	}
	static, number := api.SourceStaticBroker, strconv.Itoa
	add("advertised.listeners", b.kafkaListeners(), api.ConfigList, static, "Addresses advertised to Kafka clients.")
	add("broker.id", number(int(b.cfg.ID)), api.ConfigInt, static, "The broker ID.")
	add("broker.rack", b.cfg.Rack, api.ConfigString, static, "The failure domain that replicas are spread over.")
	add("delete.topic.enable", "true", api.ConfigBool, api.SourceDefault, "Topics can be deleted.")
	add("group.min.session.timeout.ms", number(int(b.cfg.MinSessionTimeout.Milliseconds())), api.ConfigInt, static,
		"Minimum session timeout for members of classic consumer groups.")
	add("log.dirs", b.cfg.DataDir, api.ConfigList, static, "The data directory.")
	add("node.id", number(int(b.cfg.ID)), api.ConfigInt, static, "The broker ID.")
	add("offsets.retention.minutes", number(int(b.cfg.OffsetsRetention/time.Minute)), api.ConfigInt, static,
		"How long the offsets of a group without members are kept.")
	add("offsets.topic.num.partitions", number(int(b.cfg.OffsetsPartitions)), api.ConfigInt, static,
		"Applies to the internal offsets topic when it is created.")
	add("offsets.topic.replication.factor", number(int(b.defaultRF(b.cfg.OffsetsReplicationFactor))), api.ConfigInt,
		static, "Applies to the internal offsets topic when it is created.")
	add("socket.request.max.bytes", number(b.cfg.Memory.MaxMessageBytes+1<<20), api.ConfigInt, static,
		"Maximum request size. A topic's max.message.bytes must be at least 1 MiB smaller.")
	add("transaction.max.timeout.ms", number(int(b.cfg.TransactionMaxTimeout.Milliseconds())), api.ConfigInt, static,
		"Maximum transaction timeout that a producer can request.")
	add("transactional.id.expiration.ms", number(int(b.cfg.TransactionalIDExpiration.Milliseconds())), api.ConfigInt,
		static, "Time after which an unused transactional ID expires.")
	return out
}

// AlterBroker implements api.Configs.
func (b *Broker) AlterBroker(ctx context.Context, req api.AlterBrokerRequest) error {
	s, err := b.route.Current(ctx)
	if err != nil {
		return err
	}
	if req.Broker != api.NoBroker && s.Brokers[req.Broker] == nil {
		return api.Errorf(api.CodeUnknownBroker, "there is no broker %d", req.Broker)
	}
	for _, key := range slices.Sorted(maps.Keys(req.Set)) {
		if slices.ContainsFunc(b.fixedSettings(), func(f api.BrokerSetting) bool { return f.Key == key }) {
			return api.Errorf(api.CodeInvalidRequest, "%s is fixed when a broker starts: it cannot be altered", key)
		}
	}
	cmd := &metadata.AlterBroker{Broker: req.Broker, Set: req.Set, Objects: catalog.Writes(req.Objects)}
	for _, key := range slices.Sorted(maps.Keys(s.SetAt(req.Broker))) {
		if _, kept := req.Set[key]; slices.Contains(req.Unset, key) || req.Replace && !kept {
			cmd.Unset = append(cmd.Unset, key)
		}
	}
	if err := b.checkBrokerSettings(req.Set); err != nil {
		return err
	}
	if req.ValidateOnly {
		_, _, err := metadata.Apply(s, s.Version+1, cmd)
		return err
	}
	return b.route.Change(ctx, cmd)
}

// checkBrokerSettings refuses what the table does not know, and messages larger than any broker takes.
func (b *Broker) checkBrokerSettings(set map[string]string) error {
	if err := metadata.ValidateBrokerSettings(set); err != nil {
		return err
	}
	if n, err := strconv.Atoi(set[metadata.MinInsyncReplicas]); err == nil && n > b.defaultMajority() {
		return api.Errorf(api.CodeInvalidConfig,
			"%s=%d: records are acknowledged when a majority of the replicas has them, which is %d with the default "+
				"replication factor",
			metadata.MinInsyncReplicas, n, b.defaultMajority())
	}
	return metadata.CheckMessageBytes("message.max.bytes", set, b.cfg.Memory.MaxMessageBytes)
}

// defaultMajority is how many replicas have a record before it is acknowledged, in topics that are created without
// saying.
func (b *Broker) defaultMajority() int { return metadata.Majority(int(b.defaultReplicationFactor())) }

// describeSet is what logs say of what is set at run time.
func describeSet(set map[string]map[string]string) string {
	var out []string
	for _, scope := range slices.Sorted(maps.Keys(set)) {
		name := "broker " + scope
		if scope == "" {
			name = "all brokers"
		}
		out = append(out, fmt.Sprintf("%s: %v", name, set[scope]))
	}
	return strings.Join(out, "; ")
}
