// Package messagingcmd has the commands for AMQP routing, RabbitMQ definitions and MQTT sessions.
package messagingcmd
