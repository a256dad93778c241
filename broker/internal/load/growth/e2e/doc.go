// Package e2e tests package growth on running brokers.
package e2e
