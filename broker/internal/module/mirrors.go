package module

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Mirrors is a module's part in mirrors between Flotilla clusters.
type Mirrors interface {
	// Copier returns what copies the module's state, or nil if the mirror of a topic lacks nothing of it. It is called
	// after Start.
	Copier() Copier
	// Unmirrored lists the state that depends on some topics and that a target without the module's Copier would lack.
	// Such a target runs an older release or feature level, and its switchover is refused while there is any.
	// Unmirrored fails if it cannot tell.
	Unmirrored(context.Context, []*metadata.Topic) ([]Item, error)
}

// Copier copies one kind of state from the source of a mirror to its target. The controller of the target calls Follow
// in each round, after it has copied topics, settings and committed offsets. Follow fetches what the Copier of the same
// name exports at the source. Both clusters then have feature.MirroredState.
//
//  1. Follow makes the target equal to the source, so it also removes what the source has removed. That includes state
//     from before a switchover, when this cluster was the source. It leaves the target's own state alone.
//  2. A failover can follow any write, so each write leaves a state that skips no message. No position is beyond
//     Round.End.
//  3. Nothing that was copied delivers, expires or publishes before the promotion.
//  4. The source's topics are read-only before a switchover's final round. From then on, the source accepts no change
//     of the state that depends on them, because the target would not get it.
//  5. A round that finds no difference writes nothing.
//  6. Each side validates what the other has sent, as it does for a client.
type Copier interface {
	// Name identifies the copier and the format of its messages between clusters.
	Name() string
	// Export answers Round.Fetch, on any broker of the source. The reply should stay near ExportPageBytes.
	Export(context.Context, Export) ([]byte, error)
	// Follow runs once at a time for each link. After an error the next round tries again, and no promotion proceeds
	// without force.
	Follow(context.Context, Round) error
}

const (
	// ExportPageBytes is the size from which a Copier continues its reply in another Fetch.
	ExportPageBytes = 4 << 20
	// ExportBytesMax bounds a reply. It leaves room for one large item in a page.
	ExportBytesMax = 64 << 20
)

// Export is a request of a mirror's target.
type Export struct {
	TargetClusterID string
	// Topics are those of the request, by name. The mirror's user may read them.
	Topics []*metadata.Topic
	// Final is set in the last round before a promotion. The reply must then include every acknowledged change.
	Final   bool
	Request []byte
	// Permissions are those of the mirror's user, who may describe the cluster. They are nil if the broker applies no
	// ACLs. Export must reveal nothing that this user could not read as a client.
	Permissions *ops.Permissions
}

// May reports whether the mirror's user has a permission.
func (e Export) May(op api.Operation, t api.ResourceType, name string) bool {
	return e.Permissions == nil || e.Permissions.May(op, t, name)
}

// IsSuperUser reports whether the mirror's user needs no ACLs.
func (e Export) IsSuperUser() bool {
	return e.Permissions == nil || e.Permissions.Rules().IsSuperUser(e.Permissions.Who)
}

// Round is one round of a link, as one Copier sees it. Its methods may be called concurrently.
type Round interface {
	// Link returns the link at the revision of this round.
	Link() *metadata.Mirror
	// Final reports whether this is the last round before a promotion. Each partition then has all of its records.
	Final() bool
	// Topics returns the link's topics in this cluster that the source still has, by name. Their names, offsets and
	// incarnations equal the source's. Their IDs do not: see metadata.TopicMirror.SourceID.
	Topics() []*metadata.Topic
	// End returns the end of a mirrored partition. ok is false if its positions must not be copied in this round.
	End(api.TopicPartition) (end record.Offset, ok bool)
	// CopiesTenant reports whether the link covers a tenant. A tenant has the same key in both clusters.
	CopiesTenant(tenancy.Key) bool
	// CopiesGroup reports whether the link covers the stored name of a group or subscription.
	CopiesGroup(name string) bool

	// Fetch returns the reply of the source's Copier. The request has at most 1 MiB.
	Fetch(ctx context.Context, topics []*metadata.Topic, request []byte) ([]byte, error)
	// Check fails if the link has changed, as it does in a promotion. Call it before each write.
	Check() error
	// Recall returns what Remember was last given, such as the revision of an export. It returns nil after a change of
	// the link or of the controller.
	Recall() any
	Remember(any)

	// Warn adds a line to the link's status.
	Warn(format string, args ...any)
	// Lose names state that cannot be copied, as in: the binding of queue "billing", because its exchange differs here.
	// A switchover is then refused unless the operator allows the loss. Report it again in each round while it lasts.
	Lose(format string, args ...any)
}
