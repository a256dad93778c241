package controller

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// ReplicasOn counts the partitions that have a replica on a broker.
//
// Deprecated: Use [metadata.State.ReplicasOn].
func ReplicasOn(s *metadata.State, id api.BrokerID) int { return s.ReplicasOn(id) }
