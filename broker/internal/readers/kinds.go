package readers

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// Kind is a kind of reader. The values appear in the gRPC API, the CLI and the metrics, and never change.
type Kind string

// The kinds.
const (
	ConsumerGroup      Kind = "consumer-group"
	Queue              Kind = "queue"
	JMSSubscription    Kind = "jms-subscription"
	Subscription       Kind = "subscription"
	ShareGroup         Kind = "share-group"
	PubSubSubscription Kind = "pubsub-subscription"
	PulsarSubscription Kind = "pulsar-subscription"
	PulsarReader       Kind = "pulsar-reader"
	KinesisConsumer    Kind = "kinesis-consumer"
	MQTTSession        Kind = "mqtt-session"
	MQTTShared         Kind = "mqtt-shared-subscription"
	StreamConsumer     Kind = "stream-consumer"
	IcebergTable       Kind = "iceberg-table"
)

// naming says what the name of a reader is.
type naming int8

const (
	groupName naming = iota // the ACLs of the group with that name apply
	topicName
	ownName // it is unique within the topic or the tenant, and is stored without the tenant's prefix
)

// permission is an operation on the reader's topic, on the group of its name, or on the cluster.
type permission struct {
	on api.ResourceType
	op api.Operation
}

var (
	readTopic         = permission{api.ResourceTopic, api.OpRead}
	deleteTopic       = permission{api.ResourceTopic, api.OpDelete}
	describeTopic     = permission{api.ResourceTopic, api.OpDescribe}
	seeTopicSettings  = permission{api.ResourceTopic, api.OpDescribeConfigs}
	configureTopic    = permission{api.ResourceTopic, api.OpAlterConfigs}
	describeGroup     = permission{api.ResourceGroup, api.OpDescribe}
	readGroup         = permission{api.ResourceGroup, api.OpRead}
	deleteGroup       = permission{api.ResourceGroup, api.OpDelete}
	configureGroup    = permission{api.ResourceGroup, api.OpAlterConfigs}
	describeCluster   = permission{api.ResourceCluster, api.OpDescribe}
	administerCluster = permission{api.ResourceCluster, api.OpAlter}
)

// kindInfo describes a kind. Its permissions are those that the same request needs in the kind's own protocol.
type kindInfo struct {
	title, protocol string
	family          Kind
	naming          naming
	// see is what a caller needs to find the reader in a list, and for every action.
	see permission
	// actions has the further permissions of the actions that the kind supports.
	actions map[Action][]permission
}

var (
	// A reset can discard a queue's messages, so it needs what a purge needs.
	queueActions = map[Action][]permission{Reset: {readTopic, deleteTopic},
		Pause: {configureTopic}, Resume: {configureTopic}}

	subscriptionActions = map[Action][]permission{Reset: {readTopic, readGroup}, Delete: {readTopic, deleteGroup},
		Pause: {readTopic, configureGroup}, Resume: {readTopic, configureGroup}}
	// boundActions are for a subscription that exists as the settings of a group, which its deletion removes.
	boundActions = map[Action][]permission{Reset: {readTopic, readGroup},
		Delete: {readTopic, deleteGroup, configureGroup},
		Pause:  {readTopic, configureGroup}, Resume: {readTopic, configureGroup}}
)

var kinds = map[Kind]kindInfo{
	ConsumerGroup: {"consumer group", "kafka", ConsumerGroup, groupName, describeGroup,
		map[Action][]permission{Reset: {readTopic, readGroup}, Delete: {readTopic, deleteGroup}}},

	Queue:           {"queue", AnyProtocol, Queue, topicName, describeTopic, queueActions},
	JMSSubscription: {"JMS subscription", "jms", Queue, topicName, describeTopic, queueActions},

	Subscription:       {"subscription", AnyProtocol, Subscription, groupName, describeGroup, subscriptionActions},
	ShareGroup:         {"share group", "kafka", Subscription, groupName, describeGroup, subscriptionActions},
	PubSubSubscription: {"Pub/Sub subscription", "pubsub", Subscription, groupName, describeGroup, boundActions},

	PulsarSubscription: {"Pulsar subscription", "pulsar", PulsarSubscription, groupName, describeTopic,
		map[Action][]permission{Reset: {readTopic, readGroup}, Delete: {readTopic, readGroup}}},
	PulsarReader: {"Pulsar reader", "pulsar", PulsarReader, ownName, describeTopic, nil},

	KinesisConsumer: {"Kinesis consumer", "kinesis", KinesisConsumer, ownName, seeTopicSettings,
		map[Action][]permission{Delete: {configureTopic}}},

	MQTTSession: {"MQTT session", "mqtt", MQTTSession, ownName, describeCluster,
		map[Action][]permission{Delete: {administerCluster}}},
	MQTTShared: {"MQTT shared subscription", "mqtt", MQTTShared, ownName, describeCluster, nil},

	StreamConsumer: {"stream consumer", "amqp", StreamConsumer, ownName, describeTopic, nil},

	IcebergTable: {"Iceberg table", "iceberg", IcebergTable, topicName, describeTopic,
		map[Action][]permission{Pause: {configureTopic}, Resume: {configureTopic}}},
}

// Title names the kind in a sentence.
func (k Kind) Title() string { return kinds[k].title }

// NamedAsTopic reports whether a reader of this kind has the name of its topic.
func (k Kind) NamedAsTopic() bool { return kinds[k].naming == topicName }

// Shown returns the name that applications use for a reader of this kind.
func (k Kind) Shown(name string) string {
	if k.NamedAsTopic() {
		return topicname.Shown(name)
	}
	return name
}

// Family is equal for the kinds that share their state and their names. Two sources that list the same name in one
// family describe the same reader. Family is empty for an unknown kind.
func (k Kind) Family() Kind { return kinds[k].family }

// Supports reports whether the ACLs cover an action on this kind. A source must refuse all other actions.
func (k Kind) Supports(a Action) bool { return kinds[k].actions[a] != nil }

// CountsAcks reports whether Reader.Rates has the acknowledgements of this kind.
func (k Kind) CountsAcks() bool {
	return slices.Contains([]Kind{Queue, Subscription, PulsarSubscription, PulsarReader}, k.Family())
}

// Kinds returns all kinds, in order.
func Kinds() []Kind { return slices.Sorted(maps.Keys(kinds)) }
