// Package topicrules has the rules of protocols that follow from the metadata alone.
//
// The metadata's state machine enforces these rules, so they must be the same in every program that imports package
// metadata. That is why they are compiled in here, and not something that a module.Module registers. A change that
// makes Apply refuse another command needs a new feature level.
package topicrules

import (
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Topic is what the rules may know of a topic.
type Topic struct {
	Name     string // as stored
	Settings map[string]string
	Sharded  bool
	// Compacts is needed only by FixedPartitions, and Traits only by CheckAddPartitions.
	Compacts bool
	Traits   catalog.Traits
}

// ReservedNames are the internal topics of the released protocols.
var ReservedNames = []string{"__flotilla_mqtt", "__flotilla_routing", "__flotilla_schemas"}

// FixedPartitions names the first use of a topic that rules out automatic growth, or returns "".
func FixedPartitions(t Topic) string {
	switch {
	case t.Sharded:
		return "a Kinesis stream"
	case t.Compacts:
		return "cleanup.policy=compact"
	case t.indexed():
		return "key.index=true"
	case t.Settings[api.SQSFIFO] == "true":
		return "an SQS FIFO queue"
	case StoresMQTT(t.Name, t.Settings):
		return "the storage of MQTT messages"
	}
	return ""
}

func (t Topic) indexed() bool { return t.Settings["key.index"] == "true" }

// CheckAddPartitions refuses to add partitions to a topic whose protocol could not use them.
func CheckAddPartitions(t Topic) error {
	switch {
	case t.Sharded:
		return api.Errorf(api.CodeInvalidPartitions,
			"topic %q is a Kinesis stream: use SplitShard or UpdateShardCount instead of adding partitions", t.Name)
	case t.Traits.FIFO:
		return api.Errorf(api.CodeInvalidPartitions,
			"topic %q is an SQS FIFO queue: adding partitions would break ordering and deduplication", t.Name)
	}
	return nil
}

// CheckSettings refuses settings that a topic's protocol cannot have.
func CheckSettings(t Topic) error {
	if t.Sharded && t.indexed() {
		return api.Errorf(api.CodeInvalidConfig,
			"key.index=true cannot be used with a Kinesis stream, whose keys move between shards")
	}
	return nil
}

// MessageBytes returns the default of max.message.bytes that a topic's protocol needs, or 0.
func MessageBytes(t Topic) int {
	if StoresMQTT(t.Name, t.Settings) {
		return mqtt.MaxMessage + mqtt.RecordOverhead
	}
	return 0
}

// ClusterSetting is a whole number or a boolean that can only be set for all brokers.
type ClusterSetting struct {
	Key, Doc string
	Type     api.ConfigType
	// A number is from Least to Most, or one of Besides.
	Least, Most int64
	Besides     []int64
	// Since is the first level at which all brokers obey the setting. Below it, the setting is refused.
	Since feature.Level
}

// ClusterSettings are those of all protocols.
var ClusterSettings = []ClusterSetting{
	{Key: account.ConnectSetting, Type: api.ConfigBool, Since: feature.HostPermissions,
		Doc: "Whether an AMQP, STOMP or OpenWire client needs a permission or an ACL in a virtual host to connect to it. " +
			"The default is false in a cluster that is older than this setting. Flotilla-specific."},
	{Key: mqtt.BridgeSetting, Type: api.ConfigBool, Since: feature.MQTTCrossings,
		Doc: "Whether MQTT messages are also routed through the exchange amq.topic, and its messages also reach MQTT " +
			"subscribers. The default is false in a cluster that is older than this setting. Flotilla-specific."},
	{Key: mqtt.MaxSubscriptionsSetting, Type: api.ConfigInt, Least: 1, Most: 100_000, Since: feature.MQTTOrder,
		Doc: "Maximum number of subscriptions of one MQTT session. Flotilla-specific."},
	{Key: mqtt.SessionExpirySetting, Type: api.ConfigLong, Least: 1000, Most: math.MaxInt64 / int64(time.Millisecond),
		Besides: []int64{-1}, Since: feature.MQTTOrder,
		Doc: "How long an MQTT session without an expiry of its own, such as a persistent session of MQTT 3.1.1, " +
			"outlasts its connection. It also applies to existing sessions. At least 1 second; -1: no limit. " +
			"Flotilla-specific."},
	{Key: mqtt.StatisticsIntervalSetting, Type: api.ConfigLong, Least: 1000, Most: 86_400_000, Besides: []int64{0},
		Since: feature.MQTTOrder,
		Doc: "How often the MQTT statistics below $SYS/ are updated. From 1 second to 1 day; 0: no statistics. " +
			"Flotilla-specific."},
}
