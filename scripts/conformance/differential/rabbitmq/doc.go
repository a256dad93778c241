// Package rabbitmq compares Flotilla with RabbitMQ 4 through the client rabbitmq/amqp091-go, the management API, and
// the Paho client for MQTT. Package harness describes how to run it.
package rabbitmq
