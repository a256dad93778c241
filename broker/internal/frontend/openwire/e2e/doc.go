// Package e2e tests package openwire on running brokers.
package e2e
