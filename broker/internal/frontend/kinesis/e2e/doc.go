// Package e2e tests package kinesis on running brokers.
package e2e
