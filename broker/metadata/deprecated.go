package metadata

import "github.com/flotilla-log/flotilla/partition/transport"

// The numbers of the metadata group's calls in their JSON encoding.
//
// Deprecated: Use the methods of [Node], which choose the encoding.
const (
	MethodPropose transport.Method = 0x0100 + iota
	MethodProgress
	MethodPledge
	MethodBootstrap
)
