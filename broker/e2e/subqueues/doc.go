// Package subqueues tests subscriptions that are queues for AMQP, STOMP and SQS clients, on one cluster.
package subqueues
