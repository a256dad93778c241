// Package kafkacheck has the command that checks whether a Kafka cluster can move to Flotilla.
package kafkacheck
