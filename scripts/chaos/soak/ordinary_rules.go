package main

import "time"

const (
	stopEvents  = "rolling-restart|broker-down"
	faultEvents = ".*-blip|.*-pause|packet-loss"
)

// These follow from the applications. All clients of an application can be at the broker that stops.
const (
	// probeClients is the number of publishers and subscribers of the AMQP probe, and of the MQTT probe.
	probeClients = 2 * replicas
	// probeDeliveries is what the subscribers of such a probe get while each publisher sends one message.
	probeDeliveries = replicas * replicas
	// kafkaConnections counts those that a producer and a consumer can have to one broker: as a seed, as a leader and
	// as a coordinator.
	kafkaConnections = 2 * 3
	// uncommittedRecords is what a member of franz-go handles in settledWithin. The slow consumer is the faster one.
	uncommittedRecords = slowRecordsPerSecond * int(settledWithin/time.Second)
	// rebalances is the number of generations in a deployment: two when a member joins, and one when the other leaves.
	rebalances = 3
)

// unavoidable lists the incidents that the brokers cannot spare an application, and how many of them.
var unavoidable = []rule{
	{
		reason: "A connection and its open requests end when its own broker stops.",
		harms:  []harm{disconnection, failure}, brokerStopped: true,
		per: stops, most: bounds{"amqp|mqtt": probeClients, "amqp-delayed": 2, "amqp-exclusive|amqp-worker": replicas,
			"mqtt-wills": replicas + 1, "job-amqp|job-pubsub": 1},
	},
	{
		reason: "Kafka clients connect to all brokers, and so to the one that stops.",
		harms:  []harm{disconnection}, events: stopEvents,
		// Java also logs the refusal when it connects again.
		per: stops, most: bounds{"kafka-librdkafka.*": kafkaConnections, "kafka-java.*": 2 * kafkaConnections},
	},
	{
		reason: "An exclusive queue ends with its connection.",
		harms:  []harm{loss}, brokerStopped: true,
		per: stops, most: bounds{"amqp-exclusive": replicas * (exclusiveKept + 1)},
	},
	{
		reason: "A message returns if its connection ends before the acknowledgement has arrived.",
		harms:  []harm{duplicate}, events: stopEvents, text: "redelivered",
		per: stops, most: bounds{"amqp|mqtt": probeDeliveries, "amqp-delayed": delayedBurst, "amqp-worker": 2 * replicas,
			"mqtt-wills": replicas},
	},
	{
		reason: "A broker that stops can leave a change unanswered. A retry then finds that it has been made.",
		harms:  []harm{failure}, brokerStopped: true,
		text: "TOPIC_ALREADY_EXISTS|INVALID_PARTITIONS|DeleteTopic.*outcome unknown|CreateStream.*ResourceInUse|" +
			"DeleteStream.*ResourceNotFound|DeleteQueue.*NonExistentQueue",
		per: stops, most: bounds{"job-.*": 1},
	},
	{
		reason: "If no batch follows a refused one, librdkafka fails its next transaction, on Kafka too.",
		harms:  []harm{failure}, text: "after a lone refusal: .*OUT_OF_ORDER_SEQUENCE_NUMBER",
		per: refusedTransactions, most: bounds{"kafka-librdkafka-transactions": 1},
	},
	{
		reason: "Paho disconnects without acknowledging the message that it is handling.",
		harms:  []harm{duplicate}, events: "deployment", text: "redelivered",
		per: wholeEvent, most: bounds{"mqtt": probeDeliveries, "mqtt-wills": 1},
	},
	{
		reason: "franz-go rebalances while the application handles records, whose commit then comes too late.",
		harms:  []harm{failure}, events: "deployment", text: "REBALANCE_IN_PROGRESS|ILLEGAL_GENERATION",
		per: wholeEvent, most: bounds{"kafka-franz-go|kafka-franz-go-slow": 2 * rebalances},
	},
	{
		reason: "The next owner of a partition repeats the records that franz-go has given up before their commit.",
		harms:  []harm{duplicate}, events: "deployment", text: "redelivered",
		per: wholeEvent, most: bounds{"kafka-franz-go|kafka-franz-go-slow": uncommittedRecords},
	},
	{
		reason: "A due message is stored in one Raft group and then removed from another, so an election in between " +
			"repeats it. RabbitMQ's plugin also routes first and deletes afterwards.",
		harms: []harm{duplicate}, events: faultEvents, text: "stored twice", sporadic: true,
		per: wholeEvent, most: bounds{"amqp-delayed": delayedPerSecond}, // one move takes less than a second
	},
}
