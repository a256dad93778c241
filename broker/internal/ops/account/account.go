// Package account holds what RabbitMQ stores with a user: tags, permissions and topic permissions.
//
// An account is a catalog object of the cluster, and has the stored name of its user. Package acl reads it beside the
// ACLs. A permission stands in for an ACL that allows, so an ACL that denies still applies. It counts only for a
// destination.Access, so it opens nothing to the protocols that name topics.
//
//	account.go      the stored form, and its limits
//	edit.go         changes of an account
//	permits.go      the decision on an access
//	expressions.go  the regular expressions of permissions
//	index.go        the accounts of one moment
package account

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// ConnectSetting is the cluster setting that admits users only to the virtual hosts in which they have permissions.
const ConnectSetting = "amqp.vhost.permission.required"

const (
	tagsMax      = 32
	nameBytesMax = 255 // of a tag, a virtual host or an exchange
)

// Kind is the catalog's kind of Account.
var Kind = catalog.Register(catalog.Kind[Account]{Name: "amqp.user", Scope: catalog.ClusterScope,
	Since: feature.HostPermissions, CountMax: 10_000, BytesMax: 64 << 10, Validate: (*Account).Check})

// Account is a stored format. Its virtual hosts are those of the user's tenant, and are named without a prefix.
type Account struct {
	// Tags are in the order in which they were given. Those that are no Tag have no effect, except "impersonator".
	Tags []string `json:"tags,omitempty"`
	// Permissions are sorted by virtual host, and Topics by virtual host and exchange.
	Permissions []Permission      `json:"permissions,omitempty"`
	Topics      []TopicPermission `json:"topics,omitempty"`
}

// Permission has the regular expressions for the names of the queues and exchanges of a virtual host.
type Permission struct {
	VHost     string `json:"vhost"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

// TopicPermission narrows a Permission on one exchange to the routing keys and binding keys that match.
type TopicPermission struct {
	VHost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Write    string `json:"write"`
	Read     string `json:"read"`
}

func (p Permission) compare(other Permission) int { return cmp.Compare(p.VHost, other.VHost) }

func (p TopicPermission) compare(other TopicPermission) int {
	return cmp.Or(cmp.Compare(p.VHost, other.VHost), cmp.Compare(p.Exchange, other.Exchange))
}

// Tag is a role in the management API.
type Tag string

// The tags that have an effect.
const (
	Management    Tag = "management"
	Policymaker   Tag = "policymaker"
	Monitoring    Tag = "monitoring"
	Administrator Tag = "administrator"
)

// Has reports whether an account, which may be nil, has a tag or one that includes it.
func (a *Account) Has(tag Tag) bool {
	return a != nil && slices.ContainsFunc(a.Tags, func(text string) bool {
		given := Tag(text)
		return given == tag || given == Administrator || tag == Management && (given == Policymaker || given == Monitoring)
	})
}

// In returns the permission in a virtual host, or nil. The account may be nil.
func (a *Account) In(vhost string) *Permission {
	if a == nil {
		return nil
	}
	return find(a.Permissions, Permission{VHost: vhost}, Permission.compare)
}

func find[T any](sorted []T, key T, compare func(T, T) int) *T {
	if i, found := slices.BinarySearchFunc(sorted, key, compare); found {
		return &sorted[i]
	}
	return nil
}

// Check validates an account before it is stored.
func (a *Account) Check() (err error) {
	if len(a.Tags) > tagsMax {
		return fmt.Errorf("a user has at most %d tags", tagsMax)
	}
	if !ascends(a.Permissions, Permission.compare) || !ascends(a.Topics, TopicPermission.compare) {
		return errors.New("the permissions are repeated or out of order")
	}
	for _, tag := range a.Tags {
		err = cmp.Or(err, checkName(tag))
	}
	for _, p := range a.Permissions {
		err = cmp.Or(err, checkName(p.VHost), CheckExpression(p.Configure), CheckExpression(p.Write),
			CheckExpression(p.Read))
	}
	for _, p := range a.Topics {
		err = cmp.Or(err, checkName(p.VHost), checkName(p.Exchange), CheckExpression(p.Write), CheckExpression(p.Read))
	}
	return err
}

func ascends[T any](list []T, compare func(T, T) int) bool {
	for i := 1; i < len(list); i++ {
		if compare(list[i-1], list[i]) >= 0 {
			return false
		}
	}
	return true
}

func checkName(name string) error {
	if len(name) > nameBytesMax {
		return fmt.Errorf("%.40q is longer than %d bytes", name, nameBytesMax)
	}
	return nil
}
