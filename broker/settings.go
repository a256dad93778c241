package broker

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin"
)

// settings returns the configured values of the settings that can change at run time.
func (c *Config) settings() admin.Settings {
	return admin.Settings{
		AutoCreateTopics: c.AutoCreateTopics, AutoBalanceLeaders: c.AutoBalanceLeaders,
		RebuildDiffering: c.RebuildDiffering, CatchUpBytesPerSecond: c.CatchUpBytesPerSecond,
		CompactionBytesPerSecond: c.Compaction.BytesPerSecond, ScrubBytesPerSecond: c.Scrub.BytesPerSecond,
		DefaultPartitions: c.DefaultPartitions, DefaultReplicationFactor: c.DefaultReplicationFactor,
	}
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
	add("advertised.listeners", b.kafkaListeners(api.DefaultKafkaListener), api.ConfigList, static,
		"Addresses advertised to Kafka clients.")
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
	add("offsets.topic.replication.factor", number(int(b.admin.DefaultRF(b.cfg.OffsetsReplicationFactor))), api.ConfigInt,
		static, "Applies to the internal offsets topic when it is created.")
	add("socket.request.max.bytes", number(b.cfg.Memory.MaxMessageBytes+1<<20), api.ConfigInt, static,
		"Maximum request size. A topic's max.message.bytes must be at least 1 MiB smaller.")
	add("transaction.max.timeout.ms", number(int(b.cfg.TransactionMaxTimeout.Milliseconds())), api.ConfigInt, static,
		"Maximum transaction timeout that a producer can request.")
	add("transactional.id.expiration.ms", number(int(b.cfg.TransactionalIDExpiration.Milliseconds())), api.ConfigInt,
		static, "Time after which an unused transactional ID expires.")
	return out
}

// applyBrokerSettings hands on what parts of the broker do not look up themselves.
func (b *Broker) applyBrokerSettings() {
	b.log.Info("settings altered at run time", "now", describeSet(b.node.Latest().BrokerSettings))
	b.transport.SetCatchUpRate(b.admin.CatchUpRate())
}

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
