// Package partitioncopy is the module.Copier for state that is replicated inside the partitions of mirrored topics.
//
// Such state is a set of items in each partition, mostly one for each subscription. A Store reads and writes them at
// the partition's leader. In each round, the controller of the target takes these steps (follow.go):
//
//  1. It asks the leaders of both clusters for a digest of each item. A partition whose digests are as in the last
//     round that found no difference answers with one byte.
//  2. It asks its own leaders to describe the items that differ.
//  3. It asks the source for a patch for each, which goes no further than the end of the mirror.
//  4. It has its own leaders apply the patches, and remove the copied items that the source no longer has.
//
// All steps send a list of entries, and get one result for each (entry.go). A broker passes the entries on to their
// leaders (leaders.go).
package partitioncopy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Key identifies an item in its partition.
type Key struct {
	// Subscription says that Name is the stored name of a subscription. A link's groups and the ACLs then apply.
	Subscription bool
	Name         string
}

// Want describes the item that a target has.
type Want struct {
	Key
	Digest uint64        // from Store.TargetDigests, or 0
	Base   []byte        // from Store.Base
	End    record.Offset // of the mirror
}

// Patch changes an item. One without Data removes it.
type Patch struct {
	Key
	Data []byte
}

// Store is the state of one partition, for the length of one call at its leader. An error whose code is not retriable
// means that the item cannot be copied.
type Store interface {
	// SourceDigests returns the TargetDigests of a mirror that has nothing left to copy. None is 0.
	SourceDigests() (map[Key]uint64, error)
	// TargetDigests has 0 for an item that the target has of its own. Such an item is never removed.
	TargetDigests() (map[Key]uint64, error)
	// Base returns what Export needs beside the digest. The item need not exist.
	Base(Key) ([]byte, error)
	// Seal precedes the last Export of a switchover. Afterwards the items do not change, and count as copied.
	Seal(context.Context, []Key) error
	// Export returns nil if there is nothing to change. more says that the item needs another patch at once.
	Export(Want) (patch []byte, more bool, err error)
	// Import validates and applies patches, and returns an error or nil for each.
	Import(context.Context, []Patch) []error
}

// Kind is one kind of state.
type Kind struct {
	Name string // see module.Copier
	// Noun names the state in messages.
	Noun string
	// Method is from package peercall.
	Method transport.Method
	// FinalOnly copies the state only in the last round before a promotion.
	FinalOnly bool
	// LoseUncovered reports the subscriptions that a link's groups leave out as lost.
	LoseUncovered bool
	Open          func(*replicas.Replica, *partition.Replica) (Store, error)
}

// Copier implements module.Copier.
type Copier struct {
	kind   Kind
	route  *route.Router
	method calls.Method[[]byte, []byte]
}

// New returns a copier that answers the other brokers of its cluster.
func New(r *route.Router, kind Kind) *Copier {
	c := &Copier{kind: kind, route: r,
		method: calls.Method[[]byte, []byte]{Number: kind.Method, Request: calls.Bytes, Response: calls.Bytes}}
	c.method.Handle(r.Peers, route.Coded(r, c.onRequest))
	return c
}

// Name implements module.Copier.
func (c *Copier) Name() string { return c.kind.Name }

// Digest returns the digest of an item that is copied as a whole.
func Digest(b []byte) uint64 {
	sum := sha256.Sum256(b)
	return cmp.Or(binary.BigEndian.Uint64(sum[:]), 1)
}

// Whole returns the patch for such an item, which is nil if the target has it.
func (w Want) Whole(item []byte) []byte {
	if Digest(item) == w.Digest {
		return nil
	}
	return item
}

// Export implements module.Copier.
func (c *Copier) Export(ctx context.Context, e module.Export) ([]byte, error) {
	req, err := decodeRequest(e.Request)
	if err != nil || req.step != stepSourceDigests && req.step != stepExport {
		return nil, api.Errorf(api.CodeInvalidRequest, "the request for %s is malformed", c.kind.Noun)
	}
	req.final = e.Final
	results := c.askLeaders(ctx, e.Topics, req, func(one entry) bool {
		return !one.Subscription || e.May(api.OpDescribe, api.ResourceGroup, one.Name)
	})
	return wire.PutList(nil, results, putResult), nil
}
