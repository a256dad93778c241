// Package rates tests the message rates of queues, streams and exchanges, as RabbitMQ's management API and the list of
// readers report them.
package rates
