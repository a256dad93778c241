package raftlog

import "github.com/flotilla-log/flotilla/proto/record"

// ReadResult is what ReadBatches returns.
//
// Deprecated: Use [record.Read].
type ReadResult = record.Read
