package topicrules

import (
	"errors"
	"regexp"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// TopicSetting is a setting of a topic that only one protocol reads.
type TopicSetting struct {
	Key, Default, Doc string
	Check             func(value string) error
	// Since is the first level that has the setting, if that is later than feature.KafkaSettings.
	Since feature.Level
}

// AMQPPriorities is queue.priorities for the topic's own queue only.
const AMQPPriorities = "amqp.priorities"

// TopicSettings are those of all protocols.
var TopicSettings = append(tableSettings(), []TopicSetting{
	{Key: AMQPPriorities, Default: "false", Check: Matching("true|false", "true or false"), Since: feature.QueuePolicies,
		Doc: "Whether the topic's own queue, but no subscription, delivers by priority. A quorum queue sets it for its " +
			"first message with a high priority. Ignored with queue.order, queue.dedup.ms or queue.delay.ms. " +
			"Flotilla-specific."},
	{Key: MQTTFiltersSetting, Check: checkMQTTFilters,
		Doc: "MQTT topic filters, separated by commas. The topic stores the MQTT messages that match, and its records " +
			"reach MQTT subscribers. Flotilla-specific."},
	{Key: api.PubSubSchema, Check: Matching("|projects/[^/]{1,255}/schemas/[^/]{1,255}", "projects/PROJECT/schemas/NAME"),
		Doc: "The Pub/Sub schema that values must match, as projects/PROJECT/schemas/NAME. Such values carry no schema " +
			"ID. Flotilla-specific, like all pubsub settings."},
	{Key: api.PubSubEncoding, Default: "JSON", Check: Matching("JSON|BINARY", "JSON or BINARY"),
		Doc: "The encoding of values with pubsub.schema: JSON or BINARY."},
	{Key: api.PubSubFirstRevision, Check: checkRevision,
		Doc: "The oldest accepted revision of pubsub.schema. Empty: no limit."},
	{Key: api.PubSubLastRevision, Check: checkRevision,
		Doc: "The newest accepted revision of pubsub.schema. Empty: no limit."},
}...)

var checkRevision = Matching("|[0-9a-f]{8}", "a revision ID of 8 hexadecimal digits")

// Matching returns a check that the whole value of a setting matches a regular expression.
func Matching(pattern, description string) func(value string) error {
	re := regexp.MustCompile("^(" + pattern + ")$")
	return func(value string) error {
		if !re.MatchString(value) {
			return errors.New("it must be " + description)
		}
		return nil
	}
}
