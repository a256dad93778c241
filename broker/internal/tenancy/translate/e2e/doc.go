// Package e2e tests package translate on running brokers.
package e2e
