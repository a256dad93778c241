package group

import "github.com/flotilla-log/flotilla/broker/wire"

// Errors of decoding commands and checkpoints.
//
// Deprecated: Use [wire.ErrMalformed] and [wire.ErrNewerFormat].
var (
	ErrMalformed   = wire.ErrMalformed
	ErrNewerFormat = wire.ErrNewerFormat
)
