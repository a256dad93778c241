// Package brokercmd has the commands that run brokers: broker, dev and container.
package brokercmd
