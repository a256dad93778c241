// Package copier copies the durable definitions of the routing registry through a mirror.
//
// The source exports its virtual hosts, policies, parameters, exchanges and the bindings between exchanges, and those
// queues with their bindings whose topics the mirror copies. The target compares them with its own registry, and writes
// the differences. It must tell its own definitions from those that follow the source:
//
//  1. The target records the digest of each definition that it has in common with the source, before it creates one.
//     It replaces and removes only such shared definitions. A queue on a mirrored topic is always replaced.
//  2. The records stay after a promotion. A recorded definition that is changed or deleted then leaves a digest without
//     an entry, a tombstone. The old source treats its definitions that match a tombstone as shared, so a change
//     reaches it even if its mirror was not running at the time.
//  3. A definition that a cluster has copied, and still follows, is exported to its origin as an echo. An echo creates
//     nothing, so two clusters that mirror each other do not undo a deletion.
//  4. No change alters the policies of a writable queue of the target, the limits of its virtual host, or the routes
//     that lead to it.
//  5. A definition can be missing in an export because of the ACLs. The target asks the source before it removes any.
//
// The files:
//
//	view.go     a cluster's registry, indexed
//	records.go  the stored digests
//	codec.go    the messages between clusters
//	export.go   the source's side
//	fetch.go    how the target reads an export
//	plan.go     the differences, and which of them may be written
//	follow.go   how the target writes them
package copier

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Registry is the part of topology.Topology that a Copier uses.
type Registry interface {
	Entries(context.Context) ([]*registry.Entry, error)
	Import(context.Context, registry.Entry, *metadata.Topic) error
	Discard(context.Context, registry.Entry) error
	Alternates() map[mq.Name]string
	ChangesAlternate(policy registry.Key, next *registry.Entry, exchanges map[mq.Name]bool) bool
	AffectedByPolicy(policy registry.Key, next *registry.Entry, queues []*mq.Queue) *mq.Queue
}

// Copier implements module.Copier.
type Copier struct {
	metadata  func() *metadata.State
	registry  Registry
	pageBytes int
}

// New returns a Copier. It has no goroutines.
func New(latest func() *metadata.State, r Registry) *Copier {
	return &Copier{metadata: latest, registry: r, pageBytes: module.ExportPageBytes}
}

// Name implements module.Copier.
func (*Copier) Name() string { return "amqp" }
