// Package e2e tests package links on running brokers.
package e2e
