// Package e2e tests package keyservice on running brokers.
package e2e
