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
}

// expectedFailures lists known faults of the broker. Remove an entry with its fault.
var expectedFailures = []rule{}
