package metadata

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pmap"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
)

// PushOwner is the principal that set the endpoint of a push subscription (feature.PushOwner). Owners are stored apart
// from group settings, so that no settings API can write one.
type PushOwner struct {
	// User is the name of a principal of type api.UserPrincipal.
	User string `json:"user"`
	// Host is the address of the owner's client. ACLs are evaluated for that address.
	Host string `json:"host"`
	// Registered is true if the owner was in State.Users. Owners with only a certificate or a token are not.
	Registered bool `json:"registered,omitempty"`
	// Deleted is set when a registered owner is deleted. It stays set if a new user takes the same name.
	Deleted bool `json:"deleted,omitempty"`
}

// Principal returns the owner as ACLs name it.
func (o PushOwner) Principal() api.Principal {
	return api.Principal{Type: api.UserPrincipal, Name: o.User}
}

// applyPushOwner updates the owner of a group whose settings change from old to next. An owner applies to one endpoint:
// a command that changes the endpoint without naming an owner leaves the subscription without one.
func (c *AlterGroup) applyPushOwner(ch *change, old, next map[string]string) {
	before, owned := ch.s.PushOwner(c.Group)
	switch endpoint := catalog.Endpoint(next); {
	case endpoint != "" && c.PushOwner != nil:
		owner := *c.PushOwner
		owner.Deleted = owner.Registered && ch.s.Users[owner.User] == nil // the deletion overtook this command
		if !owned || owner != before {
			ownTables(ch.s).pushOwners.Put(nil, c.Group, owner)
			ch.dirty = true
		}
	case owned && endpoint != catalog.Endpoint(old):
		ownTables(ch.s).pushOwners.Remove(nil, c.Group)
		ch.dirty = true
	}
}

// markPushOwnerDeleted records the deletion of a user in the push subscriptions that it owns.
func (ch *change) markPushOwnerDeleted(user string) {
	x, b := ownTables(ch.s), new(pmap.Batch)
	for group, owner := range x.pushOwners.All() {
		if owner.Registered && owner.User == user {
			owner.Deleted = true
			x.pushOwners.Put(b, group, owner)
		}
	}
}
