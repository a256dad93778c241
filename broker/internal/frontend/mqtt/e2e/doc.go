// Package e2e tests package mqtt on running brokers.
package e2e
