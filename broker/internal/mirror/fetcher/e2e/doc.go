// Package e2e tests package fetcher on running brokers.
package e2e
