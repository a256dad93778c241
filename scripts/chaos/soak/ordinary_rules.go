package main

const (
	stopEvents  = "rolling-restart|broker-down"
	pauseEvents = "disk-pause|network-pause"
)

// unavoidable lists the incidents that no broker could spare an application.
var unavoidable = []rule{
	{
		reason:       "A connection and its open requests end when its own broker stops.",
		applications: "amqp.*|mqtt.*|job-amqp|job-pubsub", harms: []harm{disconnection, failure}, brokerStopped: true,
	},
	{
		reason:       "Kafka clients connect to all brokers, and Java's also logs each attempt at one that is down.",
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
		reason: "A pause of some seconds sets brokers aside, which then drop and refuse their clients.",
		events: pauseEvents, harms: []harm{disconnection, failure, duplicate},
	},
	{
		reason:       "The clients that a broker drops during a pause lose their exclusive queues.",
		applications: "amqp-exclusive", events: pauseEvents, harms: []harm{loss},
	},
	{
		reason:       "A worker that does not read its socket during a long task is disconnected as stalled.",
		applications: "amqp-pika-worker", events: "backlog", harms: []harm{disconnection, duplicate},
	},
	{
		reason:       "The responses to slow consumers fill the memory for fetches, so other consumers wait.",
		applications: "go|kafka-.*", events: "backlog", harms: []harm{longWait}, text: "^received: a quarter",
	},
}
