package mq

import "github.com/flotilla-log/flotilla/broker/internal/ops/destination"

const (
	// RegistryTopic is the internal topic that replicates the topology.
	RegistryTopic = "__flotilla_routing"
	// GeneratedPrefix begins the queue names that the broker generates.
	GeneratedPrefix = "amq.gen-"
	// ReplyTo, declared as an exclusive queue, creates a direct reply-to queue. Its name is ReplyTo, a dot and a
	// generated suffix.
	ReplyTo = "amq.rabbitmq.reply-to"
)

// Topic returns the topic that stores a durable queue, and under which ACLs know a queue or an exchange.
func (n Name) Topic() string { return destination.Name(n).Topic() }
