// Package items copies the parts of the metadata that are neither topics nor groups from the source of a mirror to its
// target: catalog objects and, as options, tenants, users, ACLs, quotas and cluster-wide settings.
//
// Both clusters list this state as items with a key and a value. The target compares the lists, and stores the keys of
// its copies with the link.
//
//  1. The target changes and removes only copies. An item of its own becomes one if it equals the source's, or if it
//     belongs to a mirrored topic or tenant and the source has an item with its key.
//  2. After a switchover, the old source takes the items that the new source had copied from it as its copies. So a
//     later change or deletion follows, in either direction.
//  3. When two clusters mirror each other, an item never returns to the cluster that it was copied from. If
//     both have it as a copy, the one with the lower ID takes it as its own.
//  4. A failure between two writes allows no more than either cluster did. See rank.
//  5. The target's super users are never changed.
//
// The files:
//
//	item.go    keys, and the items of a cluster
//	export.go  the source's side
//	follow.go  the target's side, which compares
//	write.go   how differences become commands
package items

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// kind is the type of an item.
type kind string

const (
	tenantKind        kind = "tenant"
	userKind          kind = "user"
	aclKind           kind = "acl"
	quotaKind         kind = "quota"
	settingKind       kind = "setting"
	clusterObjectKind kind = "cluster-object"
	topicObjectKind   kind = "topic-object"
)

// key identifies an item, as KIND/TENANT/NAME. It is a stored format, in metadata.MirrorCopies.Items.
type key string

func keyOf(k kind, tenant tenancy.Key, name string) key {
	return key(string(k) + "/" + string(tenant) + "/" + name)
}

func (k key) split() (_ kind, _ tenancy.Key, name string) {
	first, rest, _ := strings.Cut(string(k), "/")
	tenant, name, _ := strings.Cut(rest, "/")
	return kind(first), tenancy.Key(tenant), name
}

// objectName is the NAME of a catalog object, as JSON. Topic is empty for an object of the cluster.
type objectName struct {
	Topic string `json:"topic,omitempty"`
	Kind  string `json:"kind"`
	Name  string `json:"name,omitempty"`
}

// item has its value as JSON.
type item struct {
	Key   key
	Value []byte
}

func encode(v any) []byte {
	data, _ := json.Marshal(v) // the metadata stores the same types as JSON
	return data
}

func tenantItem(t *metadata.Tenant) item { return item{keyOf(tenantKind, t.Key, ""), encode(t)} }

func userItem(u *metadata.User) item {
	return item{keyOf(userKind, tenancy.Of(u.Name), u.Name), encode(u.Credentials)}
}

// opened returns a user with its credentials decrypted, because each cluster has keys of its own. A credential that
// this broker cannot decrypt has no ServerKey: a target refuses and names it, and replaces such a copy of its own.
func (c *Copier) opened(u *metadata.User) *metadata.User {
	out := &metadata.User{Name: u.Name, Credentials: maps.Clone(u.Credentials)}
	for m, credential := range u.Credentials {
		if len(credential.SealedServerKey) > 0 {
			out.Credentials[m], _ = c.cfg.Route.Metadata.OpenCredential(u.Name, m, credential)
		}
	}
	return out
}

func aclItem(a api.ACL) item {
	return item{keyOf(aclKind, tenancy.Of(a.Name), string(encode(a))), encode(true)}
}

func quotaItem(q api.Quota) item {
	return item{keyOf(quotaKind, tenancy.Of(q.Entity.User.Name), string(encode(q.Entity))), encode(q.Limits)}
}

func settingItem(name, value string) item {
	return item{keyOf(settingKind, tenancy.Default, name), encode(value)}
}

func objectItem(n objectName, value []byte) item {
	if n.Topic == "" {
		return item{keyOf(clusterObjectKind, tenancy.Of(n.Name), string(encode(n))), value}
	}
	return item{keyOf(topicObjectKind, tenancy.Of(n.Topic), string(encode(n))), value}
}

// topicOf returns the topic of a topic's object.
func topicOf(name string) string {
	var n objectName
	_ = json.Unmarshal([]byte(name), &n) // a malformed name belongs to no topic
	return n.Topic
}

// isAccount reports whether an item has the RabbitMQ tags and permissions of a user. It is copied as ACLs are.
func isAccount(k kind, name string) bool {
	var n objectName
	return k == clusterObjectKind && json.Unmarshal([]byte(name), &n) == nil && n.Kind == account.Kind.Name
}

// isPrivate reports whether an item is a catalog object that each cluster keeps for itself.
func isPrivate(k kind, name string) bool {
	var n objectName
	return k == clusterObjectKind && json.Unmarshal([]byte(name), &n) == nil && catalog.IsPrivate(n.Kind)
}

// concernsClients reports whether a cluster-wide setting shapes what applications see. The others concern a cluster's
// own replicas and machines, or would delete records of topics that are not mirrored. A mirrored topic gets the
// source's retention and cleanup policy as settings of its own.
func concernsClients(setting string) bool {
	prefixes := []string{"group.", "mqtt.", "amqp.", "log.message.", "compression.", "message.",
		metadata.DefaultPartitions, metadata.AutoCreateTopics}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(setting, prefix) })
}

// scope selects the items of one copier of a link.
type scope struct {
	options metadata.MirrorOptions
	tenants func(tenancy.Key) bool
	// topics is nil for the copier of the cluster's items.
	topics map[string]bool
	// opened is Copier.opened.
	opened func(*metadata.User) *metadata.User
}

func (c *Copier) scope(options metadata.MirrorOptions, topics []*metadata.Topic) scope {
	sc := scope{options: options, tenants: options.TenantMatcher(), opened: c.opened}
	if c.ofTopics {
		sc.topics = map[string]bool{}
		for _, t := range topics {
			sc.topics[t.Name] = true
		}
	}
	return sc
}

func (sc scope) covers(k key) bool {
	kind, tenant, name := k.split()
	switch {
	case kind == topicObjectKind:
		return sc.topics[topicOf(name)]
	case sc.topics != nil, isPrivate(kind, name):
		return false
	case tenant != tenancy.Default:
		return kind != settingKind && tenant.Valid() && sc.tenants(tenant)
	case kind == userKind, kind == aclKind, isAccount(kind, name):
		return sc.options.Users
	case kind == quotaKind:
		return sc.options.Quotas
	case kind == settingKind:
		return sc.options.Settings && concernsClients(name)
	}
	return kind == clusterObjectKind
}

// list returns the items of a cluster, sorted by key.
func (sc scope) list(s *metadata.State) (all []item) {
	for topic := range sc.topics {
		all = append(all, objectsOf(s, catalog.Topic(topic))...)
	}
	if sc.topics == nil {
		all = slices.DeleteFunc(sc.clusterItems(s), func(it item) bool { return !sc.covers(it.Key) })
	}
	slices.SortFunc(all, func(a, b item) int { return cmp.Compare(a.Key, b.Key) })
	return all
}

func (sc scope) clusterItems(s *metadata.State) []item {
	all := objectsOf(s, catalog.Cluster())
	if sc.options == (metadata.MirrorOptions{}) {
		return all
	}
	for _, t := range s.Tenants {
		all = append(all, tenantItem(t))
	}
	for _, u := range s.Users {
		all = append(all, userItem(sc.opened(u)))
	}
	for _, a := range s.ACLs {
		all = append(all, aclItem(a))
	}
	for _, q := range s.Quotas {
		all = append(all, quotaItem(q))
	}
	for name, value := range s.SetAt(api.NoBroker) {
		all = append(all, settingItem(name, value))
	}
	return all
}

// objectsOf leaves out private objects, and those that are written through settings, which a mirror copies as such.
func objectsOf(s *metadata.State, owner catalog.Owner) (all []item) {
	for _, w := range s.Catalog.Of(owner).Copy() {
		all = append(all, objectItem(objectName{owner.Name, w.Kind, w.Name}, w.Value))
	}
	return all
}

// digest differs for different lists.
func digest(all []item) string {
	h := sha256.New()
	for _, it := range all {
		fmt.Fprintf(h, "%d %d %s%s", len(it.Key), len(it.Value), it.Key, it.Value)
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

// String names the item in a sentence.
func (k key) String() string {
	kind, tenant, name := k.split()
	var object objectName
	switch {
	case kind == tenantKind:
		return fmt.Sprintf("tenant %q", tenant.Name())
	case kind == userKind:
		return fmt.Sprintf("user %q", tenancy.LoginName(name))
	case kind == aclKind:
		return "the ACL " + name
	case kind == quotaKind:
		return "the quota of " + name
	case kind == settingKind || json.Unmarshal([]byte(name), &object) != nil:
		return fmt.Sprintf("the %s %q", kind, name)
	case object.Kind == account.Kind.Name:
		return fmt.Sprintf("the tags and permissions of user %q", tenancy.LoginName(object.Name))
	case object.Topic != "":
		return fmt.Sprintf("the %s attributes of topic %q", object.Kind, object.Topic)
	}
	return fmt.Sprintf("the %s %q", object.Kind, object.Name)
}
