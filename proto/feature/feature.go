// Package feature is the table of feature levels: what the brokers of a cluster may write for one another, and tell
// their clients, once all of them can deal with it.
//
// A cluster has one feature level, a number that is replicated with its metadata. Each release supports a range of
// levels. The controller raises the level when every registered broker supports the next one, and nothing ever lowers
// it. So a newer broker writes nothing that its neighbours cannot read while a cluster is upgraded, broker by broker.
//
//	if b.node.Level() >= feature.Transactions { ... } // before writing or advertising
//
// Only writing asks for the level. Reading takes everything that the release knows, whatever the level is: a broker may
// hear of a raised level later than it gets the first entry that was written under it.
// docs/internals/extending.md says how to add to the table.
package feature

import (
	"errors"
	"fmt"
)

// Level is a feature level. 0 means that the cluster's level is not known (yet): nothing is allowed.
type Level int32

// ErrUnsupported is wrapped by the errors of Range.Check. The broker must not take part in the cluster.
var ErrUnsupported = errors.New("this release does not support the cluster's feature level")

// Range is the levels that a release supports.
type Range struct {
	Oldest Level `json:"oldest"`
	Newest Level `json:"newest"`
}

// Supported is the range of this release.
func Supported() Range { return Range{Oldest, Newest} }

// Check returns ErrUnsupported, with what to do, if a broker with this range cannot take part in a cluster of that
// level.
func (r Range) Check(cluster Level) error {
	switch {
	case cluster > r.Newest:
		return fmt.Errorf("%w, which is %d: it knows levels up to %d, and a level is never lowered: "+
			"install the release that the other brokers run, or a later one", ErrUnsupported, cluster, r.Newest)
	case cluster != 0 && cluster < r.Oldest:
		return fmt.Errorf("%w, which is %d: it needs %d at least: "+
			"upgrade all brokers to a release between theirs and this one first", ErrUnsupported, cluster, r.Oldest)
	}
	return nil
}

// Kafka is a feature as Kafka's clients and tools know it (KIP-584): a name and a version.
type Kafka struct {
	Name    string
	Version int16
}

// KafkaAt lists the Kafka features of a cluster with that level, each in its newest version, by name.
func KafkaAt(l Level) []Kafka { return kafkaAt(kafka, l) }

func kafkaAt(table []kafkaRow, l Level) (out []Kafka) {
	for _, row := range table {
		if row.since > l {
			continue
		}
		if n := len(out); n > 0 && out[n-1].Name == row.Name {
			out[n-1] = row.Kafka
			continue
		}
		out = append(out, row.Kafka)
	}
	return out
}
