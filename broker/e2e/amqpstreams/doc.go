// Package amqpstreams tests topics as RabbitMQ's streams, and the redrive of AMQP's dead letters, on one cluster.
package amqpstreams
