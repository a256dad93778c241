// Package pubsub keeps the released names of the Pub/Sub front end.
// The implementation is in broker/internal/frontend/pubsub.
package pubsub

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/pubsub"
)

// Listener forwards to [pubsub.Listener].
//
// Deprecated: run listeners through package broker.
const Listener = pubsub.Listener

// Options forwards to [pubsub.Options].
//
// Deprecated: run listeners through package broker.
type Options = pubsub.Options

// Server forwards to [pubsub.Server].
//
// Deprecated: run listeners through package broker.
type Server = pubsub.Server

// New forwards to [pubsub.New].
//
// Deprecated: run listeners through package broker.
func New(access api.Access, opts Options) *Server { return pubsub.New(access, opts) }
