package state

import "github.com/flotilla-log/flotilla/broker/api"

// A filter with mqtt.NamedPrefix is an ordinary one if it was subscribed below feature.MQTTCrossings. Its positions
// then lack the partitions of the topic of that name, so it would read the topic from the start. Therefore a
// subscription reads a named topic only if its Since has a mark. A group has the mark in its Positions.

// namedMark is the key of the mark. No partition has this ID.
const namedMark api.PartitionID = 1 << 61

// MarkNamed marks the positions at which a subscription to a named topic begins.
func (p Positions) MarkNamed() { p[namedMark] = 1 }

// Named reports whether the positions have the mark of MarkNamed.
func (p Positions) Named() bool { return p[namedMark] != 0 }

// IsPartition reports whether a key of Positions is not the mark.
func IsPartition(id api.PartitionID) bool { return id != namedMark }

// Partitions counts the positions without the mark.
func (p Positions) Partitions() int {
	if p.Named() {
		return len(p) - 1
	}
	return len(p)
}
