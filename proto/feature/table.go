package feature

// Oldest and Newest are the levels that this release supports. A new cluster begins at the newest that all of its
// brokers support.
const (
	Oldest = Base
	Newest = Level(13)
)

// The table: each feature is the first level that allows it.
const (
	// Base is what every release has: topics, their logs, consumer groups.
	Base Level = 1

	// Transactions: the commands, markers and checkpoints of transactions, in partitions, groups and their coordinator.
	Transactions Level = 2

	// Compaction: entries whose batches have lost records, and what replicas say of how far they are compacted.
	Compaction Level = 2

	// ConsumerProtocol: consumer groups in Kafka's newer protocol (KIP-848).
	ConsumerProtocol Level = 2

	// Queues: the commands of queues in the partitions of topics, and their part of checkpoints.
	Queues Level = 2

	// ShareGroups: share groups (KIP-932), which are subscriptions to topics that may be no queues, and begin anywhere.
	ShareGroups Level = 2

	// Quotas: how much clients may use, as a command of the metadata.
	Quotas Level = 2

	// NewerByDefault: native members of consumer groups have their group follow the newer protocol.
	NewerByDefault Level = 3

	// Subscriptions: groups that belong to one topic, or have settings of queues; and saved positions.
	Subscriptions Level = 3

	// QueueFacts: messages of queues expire, have priorities, and wait in the log if they are due late; and deliveries
	// have other numbers after a queue was set back.
	QueueFacts Level = 3

	// CommitOrder: commands of consumer groups in which each offset that waits for the end of a transaction has its own
	// place among the commits, and checkpoints that keep it.
	CommitOrder Level = 3

	// KeyRules: the state machine of a queue checks the order of keys itself when it gives out messages.
	KeyRules Level = 4

	// QueueBound: the settings max.unsettled.bytes and subscriptions.only, which older releases would ignore.
	QueueBound Level = 4

	// Piggyback: a command of queues travels in the entry of a batch. Older releases would not apply it.
	Piggyback Level = 5

	// KeyPages: messages of queues that wait for others with their key wait in the log.
	KeyPages Level = 5

	// Gaps: segments from which compaction has removed emptied batches and markers, and new replicas that wait for files.
	Gaps Level = 6

	// Withheld: a consumer group that changes to the newer protocol waits for what classic members have yet to give up.
	Withheld Level = 7

	// AsChecked: a topic's or a group's settings change only if they are still as they were when the change was checked.
	AsChecked Level = 8

	// Rewind: the command that sets back the clock of a partition, after a leader's clock was ahead.
	Rewind Level = 8

	// PurgeID: a purge of a queue carries an ID, so that a retry does not delete later messages.
	PurgeID Level = 9

	// SubscriptionLifetime: subscriptions keep a deleted topic, extend its retention, and expire when they are idle.
	SubscriptionLifetime Level = 9

	// PushOwner: a push subscription records the principal whose ACLs govern its deliveries.
	PushOwner Level = 9

	// RetryRules: the queue command that starts a backoff after an expired lock, and dead letters that wait for a receive.
	RetryRules Level = 9

	// KafkaSettings: limits on record timestamps, an empty cleanup.policy, times beyond 292 years, and the remaining
	// topic settings of Kafka 4.4.
	KafkaSettings Level = 9

	// Migration: logs and checkpoints of the first release, which had no feature levels. A cluster that is migrated
	// from that release begins at this level.
	Migration Level = 9

	// Catalog: commands of the metadata write catalog objects, and snapshots store SQS and Pub/Sub state as such objects.
	Catalog Level = 9

	// Routing: the registry of exchanges, bindings and queues, and the queue commands that connections use.
	Routing Level = 9

	// Tiering: the archive of a partition in the object store, its commands, and the settings that enable it.
	Tiering Level = 9

	// Backup: manifests and objects of backups, and the state of a restored cluster or topic.
	Backup Level = 9

	// Mirroring: links to other clusters, and read-only partitions that keep the offsets of their source.
	Mirroring Level = 9

	// Tenants: tenants in the metadata, and names that belong to one.
	Tenants Level = 9

	// Schemas: the schema registry, ACLs on subjects, and the topic settings that validate records.
	Schemas Level = 9

	// JMS: selectors, message groups and transactional acknowledgements in the queues that connections use.
	JMS Level = 9

	// Streams: tables of shards in the metadata, and the shard epoch that seals a partition.
	Streams Level = 9

	// MQTT: sessions, wills and retained messages.
	MQTT Level = 9

	// Pulsar: the cursors of subscriptions in partitions, and Pulsar's objects in the catalog.
	Pulsar Level = 9

	// KeyIndex: the topic setting key.index, and key index files on disk and in the object store.
	KeyIndex Level = 9

	// FanOut: more than 10,000 groups with settings, and the queue state of subscriptions with indexed filters.
	FanOut Level = 9

	// Elasticity: the settings and state of automatic partition growth and of balancing by load.
	Elasticity Level = 9

	// QueuePolicies: the history of a queue's TTLs, the origin of a queue, and the retention that a policy overrides.
	QueuePolicies Level = 10

	// SelectorBacklogs: queue state for selectors whose matches lie behind a long backlog.
	SelectorBacklogs Level = 10

	// QueueRuns: the commands that deliver and settle messages list their offsets as differences.
	QueueRuns Level = 10

	// MQTTOrder: one order for everything that a client ID does, and the expiry and deletion of stored sessions.
	MQTTOrder Level = 10

	// TopicIdentity: a topic has an incarnation, so that no ID or position applies to a recreated topic.
	TopicIdentity Level = 10

	// PulsarDelays: the index of scheduled Pulsar messages, and headers that prove that the broker wrote them.
	PulsarDelays Level = 10

	// TransactionShares: a transactional ID can expire alone, so that one user's IDs do not cost others theirs.
	TransactionShares Level = 10

	// ProducerShares: a partition's leader chooses which idempotent producers are forgotten.
	ProducerShares Level = 10

	// TenantRelays: a broker sends messages for another's volatile queues in concurrent requests, one for each tenant.
	TenantRelays Level = 10

	// TopicQueues: AMQP and JMS use queues with several partitions, subscriptions as queues, and topics as streams.
	TopicQueues Level = 10

	// MessageProperties: a record also holds the properties of an AMQP or JMS message as text headers.
	MessageProperties Level = 10

	// MQTTCrossings: MQTT clients use any topic by its name, and their messages cross to and from amq.topic.
	MQTTCrossings Level = 10

	// Readers: the settings that pause deliveries, and the calls that list and measure the readers of a topic.
	Readers Level = 10

	// LaxSchemas: the registry stores schemas that strict parsers refuse, and imported ones that do not compile.
	LaxSchemas Level = 10

	// ShareSettings: more of Kafka's group settings, and share groups that begin some time before the present.
	ShareSettings Level = 10

	// JMSScheduler: a scheduled message to a JMS topic waits in a queue, and is routed when it is due.
	JMSScheduler Level = 10

	// BackupGaps: a manifest may lack tiered objects that its partitions refer to.
	BackupGaps Level = 10

	// BackupPages: the coordinator of a backup and the leaders exchange their lists of objects in pages.
	BackupPages Level = 10

	// MirroredState: a mirror copies the state of queues, of modules and of the catalog, and optionally tenants and users.
	MirroredState Level = 10

	// Recovery: the record of a recovery from a lost quorum, and the commands that adapt state to shortened logs.
	Recovery Level = 10

	// HostPermissions: RabbitMQ's user tags and permissions, and the rule for connecting to a virtual host.
	HostPermissions Level = 10

	// HostParameters: RabbitMQ's operator policies, limits and parameters.
	HostParameters Level = 10

	// MessageRates: the calls with which brokers add up the message rates of queues, exchanges and subscriptions.
	MessageRates Level = 10

	// PulsarPolicies: Pulsar's message TTL, backlog quotas, subscription expiry, compaction and non-persistent topics.
	PulsarPolicies Level = 10

	// PulsarTransactions: acknowledgements of Pulsar subscriptions that wait for the end of a transaction.
	PulsarTransactions Level = 10

	// StreamsGroups: groups in the rebalance protocol of Kafka Streams (KIP-1071).
	StreamsGroups Level = 10

	// OffsetsTopic: the read-only topic __consumer_offsets.
	OffsetsTopic Level = 10

	// SchemaContexts: contexts and aliases in the schema registry.
	SchemaContexts Level = 10

	// Connections: the calls that list and close the connections of every protocol, and list a topic's producers.
	Connections Level = 10

	// MessageTraces: the calls that report the state of one message for each reader of its topic.
	MessageTraces Level = 10

	// ReaderHistory: the calls that report the recent backlog, age and acknowledgement rate of readers.
	ReaderHistory Level = 10

	// Secrets: the metadata holds passwords and keys encrypted under the brokers' key file.
	Secrets Level = 10

	// OwnerChallenges: brokers send and answer challenges in the object store. Below this level, the controller renews the
	// owner object at every interval. Reaching it changes the metadata, which fences the copies that older releases open.
	OwnerChallenges Level = 10

	// Tables: the iceberg.* settings, the state of tables in the catalog, and the call that converts records.
	Tables Level = 10

	// ResumedProducers: a producer's first batch in a partition may have any sequence number. An older leader assumes
	// that it has 0. It would take a batch that such a one has overtaken for a duplicate, and acknowledge it unstored.
	ResumedProducers Level = 11

	// ExtendedSelectors: JMS selectors in the syntax that ActiveMQ adds, which older brokers cannot parse.
	ExtendedSelectors Level = 11

	// PriorityConnections: coordinators replicate over a connection of their own, which older brokers refuse.
	PriorityConnections Level = 11

	// TableUpserts: Iceberg tables whose rows are replaced or deleted, and the unwrapping of change events.
	TableUpserts Level = 11

	// TableColumns: the columns of Iceberg tables that older brokers would not fill, such as those of keys.
	TableColumns Level = 11

	// DelayedRouting: a message to a delayed-message exchange waits in a queue, and is routed when it is due.
	DelayedRouting Level = 12

	// ExtraRoutingKeys: records hold the BCC keys for their dead letters, and the CC and BCC keys for MQTT subscribers.
	ExtraRoutingKeys Level = 12

	// PulsarCreation: Pulsar topics with abbreviated names, and the call with which a lookup finds an expected topic.
	PulsarCreation Level = 12

	// OffsetRetention: a commit may ask that its group's offsets be kept for longer than the brokers' retention.
	OffsetRetention Level = 12

	// TableKeyIDs: new upsert tables compare decoded keys, in a column that older brokers would not fill.
	TableKeyIDs Level = 12

	// SettledGaps: settled records and their commands go behind an unsettled record. Older brokers do not expect the
	// gaps in such a log when they copy it to a new replica or back it up.
	SettledGaps Level = 13

	// HeldMessages: memory bounds the messages that AMQP and JMS consumers hold. An older leader would adopt only the
	// first 125,000 of their locks, and leave the others locked.
	HeldMessages Level = 13

	// ReaderStalls: brokers ask each other for the queues and subscriptions that make no progress.
	ReaderStalls Level = 13

	// Levels up to 13 are released and frozen. New features take level 14 until that is released too.
)

// kafkaRow is a version of one of Kafka's features, and the level since which clients are told of it.
type kafkaRow struct {
	since Level
	Kafka
}

// kafka is sorted by name, and then by version.
var kafka = []kafkaRow{
	{ConsumerProtocol, Kafka{"group.version", 1}},
	{ShareGroups, Kafka{"share.version", 1}},
	{StreamsGroups, Kafka{"streams.version", 1}},
	{Transactions, Kafka{"transaction.version", 2}},
}
