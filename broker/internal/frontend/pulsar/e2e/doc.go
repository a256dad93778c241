// Package e2e tests package pulsar on running brokers.
package e2e
