// Package amqpmirror tests how mirrors copy the definitions of AMQP and JMS clients between two clusters.
package amqpmirror
