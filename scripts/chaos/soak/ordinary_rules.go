package main

const (
	stopEvents  = "rolling-restart|broker-down"
	faultEvents = ".*-blip|.*-pause|packet-loss"
)

// unavoidable lists the incidents that no broker could spare an application.
var unavoidable = []rule{
	{
		reason:       "A connection and its open requests end when its own broker stops.",
		applications: "amqp.*|mqtt.*|job-amqp|job-pubsub", harms: []harm{disconnection, failure}, brokerStopped: true,
	},
	{
		reason:       "Kafka clients connect to all brokers, and so to the one that stops.",
		applications: "kafka-.*", events: stopEvents, harms: []harm{disconnection},
	},
	{
		reason:       "An exclusive queue ends with its connection.",
		applications: "amqp-exclusive", harms: []harm{loss}, brokerStopped: true,
	},
	{
		reason:       "A message returns if its connection ends before the acknowledgement has arrived.",
		applications: "amqp.*|mqtt.*", events: stopEvents, harms: []harm{duplicate}, text: "redelivered",
	},
	{
		reason:       "A broker that stops can leave a change unanswered. A retry then finds that it has been made.",
		applications: "job-.*", harms: []harm{failure}, brokerStopped: true,
		text: "TOPIC_ALREADY_EXISTS|INVALID_PARTITIONS|DeleteTopic.*outcome unknown|CreateStream.*ResourceInUse|" +
			"DeleteStream.*ResourceNotFound|DeleteQueue.*NonExistentQueue",
	},
	{
		reason:       "If no batch follows a refused one, librdkafka fails its next transaction, on Kafka too.",
		applications: "kafka-librdkafka-transactions", harms: []harm{failure},
		text: "after a lone refusal: .*OUT_OF_ORDER_SEQUENCE_NUMBER",
	},
	{
		reason: "franz-go stops looking for its coordinator after two refused connections, and knows a stopped broker " +
			"twice: as a seed, and from the metadata.",
		applications: "kafka-franz-go.*", events: stopEvents, harms: []harm{failure},
		text: "^unable to join group session: unable to dial: .*connection refused",
	},
	{
		reason:       "Paho disconnects without acknowledging the message that it is handling.",
		applications: "mqtt.*", events: "deployment", harms: []harm{duplicate}, text: "redelivered",
	},
	{
		reason:       "franz-go rebalances while the application handles records, whose commit then comes too late.",
		applications: "kafka-franz-go.*", events: "deployment", harms: []harm{failure, duplicate},
		text: "REBALANCE_IN_PROGRESS|ILLEGAL_GENERATION|redelivered",
	},
}

// expectedFailures lists known faults of the broker. Remove an entry with its fault.
var expectedFailures = []rule{
	{
		reason:       "An election repeats the delayed messages that the former leader was moving.",
		applications: "amqp-delayed", events: faultEvents, harms: []harm{duplicate}, text: "stored twice",
		sporadic: true,
	},
	{
		reason:       "A coordinator that has moved takes a valid EndTxn for stale, and drops its connection.",
		applications: "kafka-.*-transactions", events: "deployment|" + faultEvents, harms: []harm{disconnection},
		sporadic: true,
	},
	{
		reason:       "A stopping broker closes a new connection without a reset, and franz-go does not retry after that.",
		applications: "job-kafka.*|kafka-franz-go.*", events: stopEvents, harms: []harm{failure},
		text: "broker closed the connection immediately", sporadic: true,
	},
	{
		reason:       "A member whose new connection is closed without a reset rejoins, and repeats uncommitted records.",
		applications: "kafka-franz-go.*", events: stopEvents, harms: []harm{duplicate}, text: "redelivered", sporadic: true,
	},
}
