// Package e2e tests package usage on running brokers.
package e2e
