// Package e2e tests package stomp on running brokers.
package e2e
