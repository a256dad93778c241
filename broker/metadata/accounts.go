package metadata

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// AlterAccount replaces the RabbitMQ tags and permissions of a user, and optionally its credentials, in one step. It
// needs feature.HostPermissions.
type AlterAccount struct {
	Name string `json:"name"`
	// Account is the user's catalog object. An empty one deletes it.
	Account json.RawMessage `json:"account,omitempty"`
	// Version is that of the object that the proposer has read, or 0. The command is skipped if it has changed.
	Version uint64 `json:"version,omitempty"`
	// With SetCredentials, Credentials replace all that the user has.
	SetCredentials bool                         `json:"set_credentials,omitempty"`
	Credentials    map[api.Mechanism]Credential `json:"credentials,omitempty"`
	// CountMax is the proposer's limit on accounts, so that releases with different limits apply the command alike.
	CountMax int `json:"count_max"`
}

func (*AlterAccount) kind() string { return "alter-account" }

func (c *AlterAccount) writes() []catalog.Write {
	w := api.ObjectWrite{Kind: account.Kind.Name, Name: c.Name, Value: c.Account}
	return []catalog.Write{{ObjectWrite: w, CountMax: c.CountMax}}
}

func (c *AlterAccount) check(s *State) error {
	if s.Level < feature.HostPermissions {
		return api.Errorf(api.CodePolicyViolation, "tags and permissions need feature level %d and the cluster has %d: "+
			"upgrade all brokers first", feature.HostPermissions, s.Level)
	}
	err := cmp.Or(checkUserName(tenancy.Local(c.Name)), catalog.Check(s.Level, catalog.ClusterScope, c.writes()))
	if err == nil && len(c.Account) > 0 {
		err = account.CheckRoom(s.Catalog, c.writes()[0].ObjectWrite)
	}
	if err == nil && len(c.Credentials) > 0 {
		err = (&AlterUser{Name: c.Name, Set: c.Credentials}).check(s)
	}
	return err
}

func (c *AlterAccount) apply(ch *change) (Result, error) {
	if ch.s.accountVersion(c.Name) != c.Version {
		return Result{Skipped: 1}, nil
	}
	if c.Version == 0 && len(c.Account) > 0 {
		if err := ch.s.admitUser(c.Name); err != nil {
			return Result{}, err
		}
	}
	if c.SetCredentials {
		if err := ch.replaceCredentials(c.Name, c.Credentials); err != nil {
			return Result{}, err
		}
	}
	return Result{}, ch.writeClusterObjects(c.writes())
}

// replaceCredentials leaves the user's account alone, even if no credential remains.
func (ch *change) replaceCredentials(user string, set map[api.Mechanism]Credential) error {
	cmd := AlterUser{Name: user, Set: set}
	if old := ch.s.Users[user]; old != nil {
		cmd.Remove = slices.Sorted(maps.Keys(old.Credentials))
	} else if len(set) == 0 {
		return nil
	}
	return cmd.alter(ch)
}

func (s *State) accountVersion(user string) uint64 {
	return account.Kind.Version(s.Catalog.Of(catalog.Cluster()), user)
}

// deleteAccount keeps a later user of the same name from getting the tags and permissions of a deleted one.
func (ch *change) deleteAccount(user string) error {
	if ch.s.accountVersion(user) == 0 {
		return nil
	}
	return ch.writeClusterObjects([]catalog.Write{{ObjectWrite: account.Kind.Delete(user)}})
}

// writeClusterObjects raises the ACL revision with each write of an account, because permissions depend on those.
func (ch *change) writeClusterObjects(writes []catalog.Write) error {
	if slices.ContainsFunc(writes, func(w catalog.Write) bool { return w.Kind == account.Kind.Name }) {
		ch.s.ACLRevision++
	}
	return ch.writeObjects(catalog.Cluster(), nil, writes)
}

// RequiresVHostPermission reports whether a user needs a permission or an ACL in a virtual host to connect to it.
func (s *State) RequiresVHostPermission() bool {
	if value, set := s.SetAt(api.NoBroker)[account.ConnectSetting]; set {
		return value == "true"
	}
	return s.RequiresVHostPermissionByDefault()
}

// RequiresVHostPermissionByDefault is RequiresVHostPermission without the setting. An older cluster may have users that
// connect without any ACL.
func (s *State) RequiresVHostPermissionByDefault() bool {
	return s.FirstLevel >= feature.HostPermissions
}
