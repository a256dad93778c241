// Package e2e tests package pubsub on running brokers.
package e2e
