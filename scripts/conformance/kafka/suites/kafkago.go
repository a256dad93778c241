package main

import (
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// kafkaGoParts are kafka-go's tests. They always connect to localhost:9092, so that port must be free.
func kafkaGoParts() []part {
	hosts := func(int) procs.Addresses {
		return procs.Addresses{GRPC: "127.0.0.1:9093", Peer: "127.0.0.1:9094", Gossip: "127.0.0.1:9095",
			Kafka: "localhost:9092"}
	}
	return []part{{
		name: "kafka-go", module: "github.com/segmentio/kafka-go", pkg: ".", run: ".", timeout: 9 * time.Minute,
		// Two cases of this test end the whole run: they call a function that they have not set. Others fail because a
		// rebalance takes longer than they wait.
		skip:    "^TestReaderConsumerGroup$",
		cluster: procs.Config{Brokers: 1, Hosts: hosts, Extra: []string{"--advertise-kafka-addr", "localhost:9092"}},
		env:     func(string) []string { return []string{"KAFKA_VERSION=3.7.0"} },
		must:    kafkaGoExpected,
	}}
}

const (
	recreated   = "it looks for a topic that it has deleted, which creates it; here such a topic has its partitions at once"
	noSecurity  = "nobody logs in to this cluster"
	tinySegment = "it sets segment.bytes=200, which Kafka 4 refuses too"
)

var kafkaGoExpected = expected{
	"TestConn":                    recreated,
	"TestConn/test_delete_topics": recreated,
	"TestConn/test_delete_topics_with_an_invalid_topic":           recreated,
	"TestReaderReadCompactedMessage":                              tinySegment,
	"TestUnsupportedSASLMechanism":                                noSecurity,
	"TestWriter":                                                  noSecurity,
	"TestWriter/writing_a_message_with_SASL_Plain_authentication": noSecurity,
}
