// Package console keeps the released names of the web console, and the modes for broker.Config.
// The implementation is in broker/internal/frontend/console.
package console

import (
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
)

// Mode forwards to [console.Mode].
type Mode = console.Mode

// Off forwards to [console.Off].
const Off = console.Off

// ReadOnly forwards to [console.ReadOnly].
const ReadOnly = console.ReadOnly

// Full forwards to [console.Full].
const Full = console.Full

// Modes forwards to [console.Modes].
var Modes = console.Modes

// Listener forwards to [console.Listener].
//
// Deprecated: run listeners through package broker.
const Listener = console.Listener

// Broker forwards to [console.Broker].
//
// Deprecated: run listeners through package broker.
type Broker = console.Broker

// Console forwards to [console.Console].
//
// Deprecated: run listeners through package broker.
type Console = console.Console

// Options forwards to [console.Options].
//
// Deprecated: run listeners through package broker.
type Options = console.Options

// Pager forwards to [console.Pager].
//
// Deprecated: run listeners through package broker.
type Pager = console.Pager

// New forwards to [console.New].
//
// Deprecated: run listeners through package broker.
func New(opts Options) *Console { return console.New(opts) }
