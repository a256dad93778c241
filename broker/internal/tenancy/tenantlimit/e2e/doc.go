// Package e2e tests package tenantlimit on running brokers.
package e2e
