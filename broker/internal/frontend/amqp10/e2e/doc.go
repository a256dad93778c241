// Package e2e tests package amqp10 on running brokers.
package e2e
