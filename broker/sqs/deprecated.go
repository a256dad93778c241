// Package sqs keeps the released names of the SQS front end.
// The implementation is in broker/internal/frontend/sqs.
package sqs

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/sqs"
)

// Listener forwards to [sqs.Listener].
//
// Deprecated: run listeners through package broker.
const Listener = sqs.Listener

// Options forwards to [sqs.Options].
//
// Deprecated: run listeners through package broker.
type Options = sqs.Options

// Server forwards to [sqs.Server].
//
// Deprecated: run listeners through package broker.
type Server = sqs.Server

// New forwards to [sqs.New].
//
// Deprecated: run listeners through package broker.
func New(access api.Access, opts Options) *Server { return sqs.New(access, opts) }
