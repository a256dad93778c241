// Package kafka keeps the released names of the Kafka front end.
// The implementation is in broker/internal/frontend/kafka.
package kafka

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/kafka"
)

// Client forwards to [kafka.Client].
//
// Deprecated: run listeners through package broker.
type Client = kafka.Client

// Options forwards to [kafka.Options].
//
// Deprecated: run listeners through package broker.
type Options = kafka.Options

// Server forwards to [kafka.Server].
//
// Deprecated: run listeners through package broker.
type Server = kafka.Server

// New forwards to [kafka.New].
//
// Deprecated: run listeners through package broker.
func New(access api.Access, opts Options) *Server { return kafka.New(access, opts) }
