package admin

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// The settings of this broker: those of metadata.BrokerSettings, which can be altered while it runs, over what its
// configuration says, and some that are only told.

// setAsideLevel is the feature level of the first release that obeys metadata.SetAside.
const setAsideLevel = 12

// value is the text of a setting in effect: altered at run time, else as configured.
func (ad *Admin) value(key, configured string) string {
	if v, ok := ad.node.Latest().BrokerValue(ad.route.ID, key); ok {
		return v
	}
	return configured
}

func (ad *Admin) number(key string, configured int64) int64 {
	n, err := strconv.ParseInt(ad.value(key, ""), 10, 64)
	if err != nil { // not altered: what is stored was checked
		return configured
	}
	return n
}

func (ad *Admin) flag(key string, configured bool) bool {
	return ad.value(key, strconv.FormatBool(configured)) == "true"
}

// AutoCreateTopics implements api.Configs.
func (ad *Admin) AutoCreateTopics() bool {
	return ad.flag(metadata.AutoCreateTopics, ad.cfg.AutoCreateTopics)
}

// BalancesLeaders reports whether leadership returns to preferred replicas.
func (ad *Admin) BalancesLeaders() bool {
	return ad.flag(metadata.AutoLeaderRebalance, ad.cfg.AutoBalanceLeaders)
}

// RebuildsDiffering reports whether replicas that diverge are rebuilt.
func (ad *Admin) RebuildsDiffering() bool {
	return ad.flag(metadata.RebuildDiffering, ad.cfg.RebuildDiffering)
}

// ScrubRate is in bytes per second; below 0: no scrubbing.
func (ad *Admin) ScrubRate() int64 {
	return ad.number(metadata.ScrubRate, ad.cfg.ScrubBytesPerSecond)
}

// CompactRate is in bytes per second; below 0: no limit.
func (ad *Admin) CompactRate() int64 {
	return ad.number(metadata.CompactionRate, ad.cfg.CompactionBytesPerSecond)
}

// DefaultPartitions is the partition count of a topic that is created without one.
func (ad *Admin) DefaultPartitions() int32 {
	return int32(ad.number(metadata.DefaultPartitions, int64(ad.cfg.DefaultPartitions)))
}

// DefaultReplicationFactor is what was set, or 3 if the cluster has so many brokers.
func (ad *Admin) DefaultReplicationFactor() int16 {
	return ad.DefaultRF(int16(ad.number(metadata.DefaultReplicationFactor, int64(ad.cfg.DefaultReplicationFactor))))
}

// DefaultRF is what was configured, or 3 if the cluster has so many brokers. In a cluster that was recovered from a
// lost quorum it is at most the number of brokers, so that topics can be created before the lost ones are replaced.
func (ad *Admin) DefaultRF(configured int16) int16 {
	s, present := ad.node.Latest(), 0
	for _, r := range s.Brokers {
		if !r.Draining {
			present++
		}
	}
	factor := int(configured)
	if configured <= 0 {
		factor = min(3, max(ad.cfg.BootstrapExpect, present, 1))
	}
	if s.Recovery != nil {
		factor = min(factor, max(present, 1))
	}
	return int16(factor)
}

// CatchUpRate is in bytes per second.
func (ad *Admin) CatchUpRate() int64 {
	return ad.number(metadata.CatchUpRate, ad.cfg.CatchUpBytesPerSecond)
}

// texts returns static settings by their keys.
func (ad *Admin) texts(s Settings) map[string]string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	balance := metadata.DefaultLoadBalance()
	return map[string]string{
		metadata.AutoCreateTopics:         strconv.FormatBool(s.AutoCreateTopics),
		metadata.AutoLeaderRebalance:      strconv.FormatBool(s.AutoBalanceLeaders),
		metadata.AutoSetAside:             "true",
		metadata.SetAside:                 "false",
		metadata.CatchUpRate:              number(s.CatchUpBytesPerSecond),
		metadata.CompactionRate:           number(s.CompactionBytesPerSecond),
		metadata.DefaultPartitions:        number(int64(s.DefaultPartitions)),
		metadata.DefaultReplicationFactor: number(int64(ad.DefaultRF(s.DefaultReplicationFactor))),
		metadata.FollowerRate:             "-1",
		metadata.LoadBalance:              strconv.FormatBool(balance.Enabled),
		metadata.LoadBalanceMinRate:       number(balance.MinRate),
		metadata.LoadBalanceWindow:        number(balance.Window.Milliseconds()),
		metadata.MinInsyncReplicas:        strconv.Itoa(ad.defaultMajority()),
		metadata.RebuildDiffering:         strconv.FormatBool(s.RebuildDiffering),
		metadata.ScrubRate:                number(s.ScrubBytesPerSecond),
		account.ConnectSetting:            strconv.FormatBool(ad.node.Latest().RequiresVHostPermissionByDefault()),
		mqtt.BridgeSetting:                strconv.FormatBool(ad.node.Latest().BridgesMQTTByDefault()),
		mqtt.MaxSubscriptionsSetting:      number(mqtt.DefaultMaxSubscriptions),
		mqtt.SessionExpirySetting:         "-1",
		mqtt.StatisticsIntervalSetting:    strconv.Itoa(mqtt.DefaultStatisticsIntervalMs),
	}
}

// TopicSettings implements api.Configs.
func (ad *Admin) TopicSettings(ctx context.Context, name string) ([]api.TopicSetting, error) {
	if tenancy.Local(name) == offsetstopic.Name { // all tenants share it
		name = offsetstopic.Name
	}
	t, err := ad.route.FindTopic(ctx, name)
	if err != nil {
		return nil, err
	}
	if name == offsetstopic.Name {
		return ad.DescribeSettings(map[string]string{"cleanup.policy": "compact"}, t.ReplicationFactor), nil
	}
	return t.WithOwnDefaults(ad.DescribeSettings(t.Settings, t.ReplicationFactor)), nil
}

// DescribeSettings returns the effective settings of a topic.
func (ad *Admin) DescribeSettings(set map[string]string, rf int16) []api.TopicSetting {
	return ad.node.Latest().DescribeTopicSettings(set, int(rf), ad.route.ID)
}

// BrokerSettings implements api.Configs.
func (ad *Admin) BrokerSettings(ctx context.Context, id api.BrokerID) ([]api.BrokerSetting, error) {
	ad.route.Sync(ctx)
	if id == api.NoBroker {
		return ad.settingsOfAll(), nil
	}
	if id != ad.route.ID {
		return nil, api.Errorf(api.CodeInvalidRequest, "this is broker %d: ask broker %d for its settings", ad.route.ID, id)
	}
	out := ad.cfg.FixedSettings()
	configured, defaults := ad.texts(ad.cfg.Settings), ad.texts(ad.cfg.Defaults)
	for _, def := range metadata.BrokerSettings {
		s := api.BrokerSetting{Type: def.Type, Documentation: def.Doc, Synonyms: ad.node.Latest().BrokerValues(id, def.Key)}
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
func (ad *Admin) settingsOfAll() []api.BrokerSetting {
	var out []api.BrokerSetting
	set := ad.node.Latest().SetAt(api.NoBroker)
	for _, def := range metadata.BrokerSettings {
		if v, ok := set[def.Key]; ok {
			value := api.ConfigValue{Key: def.Key, Value: v, Source: api.SourceDynamicDefault}
			out = append(out, api.BrokerSetting{ConfigValue: value, Type: def.Type, Documentation: def.Doc,
				Synonyms: []api.ConfigValue{value}})
		}
	}
	return out
}

// AlterBroker implements api.Configs.
func (ad *Admin) AlterBroker(ctx context.Context, req api.AlterBrokerRequest) error {
	s, err := ad.route.UpToDate(ctx)
	if err != nil {
		return err
	}
	if req.Broker != api.NoBroker && s.Brokers[req.Broker] == nil {
		return api.Errorf(api.CodeUnknownBroker, "there is no broker %d", req.Broker)
	}
	for _, key := range slices.Sorted(maps.Keys(req.Set)) {
		if slices.ContainsFunc(ad.cfg.FixedSettings(), func(f api.BrokerSetting) bool { return f.Key == key }) {
			return api.Errorf(api.CodeInvalidRequest, "%s is fixed when a broker starts: it cannot be altered", key)
		}
	}
	if slices.ContainsFunc(req.Objects, func(w api.ObjectWrite) bool { return w.Kind == account.Kind.Name }) {
		return api.Errorf(api.CodeInvalidRequest, "the tags and permissions of users are no settings of the cluster")
	}
	for _, w := range req.Objects {
		if catalog.IsPrivate(w.Kind) {
			return api.Errorf(api.CodeInvalidRequest, "only brokers write the objects of kind %s", w.Kind)
		}
	}
	if req.Set, err = metadata.StoredSettings(req.Set, ad.node.Level()); err != nil {
		return err
	}
	cmd := &metadata.AlterBroker{Broker: req.Broker, Set: req.Set, Objects: catalog.Writes(req.Objects)}
	for _, key := range slices.Sorted(maps.Keys(s.SetAt(req.Broker))) {
		if _, kept := req.Set[key]; slices.Contains(req.Unset, key) || req.Replace && !kept {
			cmd.Unset = append(cmd.Unset, key)
		}
	}
	if err := ad.checkBrokerSettings(req.Set); err != nil {
		return err
	}
	if b := s.Brokers[req.Broker]; b != nil && req.Set[metadata.SetAside] == "true" && b.Levels.Newest < setAsideLevel {
		return api.Errorf(api.CodeInvalidConfig, "%s: broker %d runs a release without this setting: upgrade it first",
			metadata.SetAside, b.ID)
	}
	if req.ValidateOnly {
		_, _, err := metadata.Next(s, s.Version+1, cmd)
		return err
	}
	return ad.route.Change(ctx, cmd)
}

// checkBrokerSettings refuses what the table does not know, and messages larger than any broker takes.
func (ad *Admin) checkBrokerSettings(set map[string]string) error {
	if err := metadata.ValidateBrokerSettings(set); err != nil {
		return err
	}
	if n, err := strconv.Atoi(set[metadata.MinInsyncReplicas]); err == nil && n > ad.defaultMajority() {
		return api.Errorf(api.CodeInvalidConfig,
			"%s=%d: records are acknowledged when a majority of the replicas has them, which is %d with the default "+
				"replication factor",
			metadata.MinInsyncReplicas, n, ad.defaultMajority())
	}
	return metadata.CheckMessageBytes("message.max.bytes", set, ad.cfg.MaxMessageBytes)
}

// defaultMajority is how many replicas have a record before it is acknowledged, in topics that are created without
// saying.
func (ad *Admin) defaultMajority() int { return metadata.Majority(int(ad.DefaultReplicationFactor())) }
