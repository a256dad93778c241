package metadata

import (
	"cmp"
	"maps"
	"regexp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// MirrorItems changes tenants, users, ACLs, quotas, cluster-wide settings and catalog objects for a link that still has
// the revision. It also updates MirrorCopies.Items. It needs feature.MirroredState.
type MirrorItems struct {
	Link     string `json:"link"`
	Revision uint64 `json:"revision"`

	// Tenants and Users replace those of the same name. A user without credentials is deleted.
	Tenants []Tenant    `json:"tenants,omitempty"`
	Users   []User      `json:"users,omitempty"`
	ACLs    AlterACLs   `json:"acls,omitzero"`
	Quotas  AlterQuotas `json:"quotas,omitzero"`
	// Cluster has the settings and the catalog objects of the cluster. Its Broker is ignored.
	Cluster AlterBroker `json:"cluster,omitzero"`
	// Topics has the catalog objects of the link's topics, by name.
	Topics map[string][]catalog.Write `json:"topics,omitempty"`

	// Mark and Unmark add keys to MirrorCopies.Items, and remove them.
	Mark   []string `json:"mark,omitempty"`
	Unmark []string `json:"unmark,omitempty"`
	// Adopted, unless it is 0, replaces MirrorCopies.Adopted.
	Adopted uint64 `json:"adopted,omitempty"`
}

func (*MirrorItems) kind() string { return "mirror-items" }

func needsMirroredState(s *State, what string) error {
	if s.Level < feature.MirroredState {
		return api.Errorf(api.CodePolicyViolation, "%s needs feature level %d and the cluster has %d: upgrade all brokers "+
			"first", what, feature.MirroredState, s.Level)
	}
	return nil
}

func (c *MirrorItems) cluster() *AlterBroker {
	cmd := c.Cluster
	cmd.Broker = api.NoBroker
	return &cmd
}

func (c *MirrorItems) check(s *State) error {
	err := cmp.Or(needsMirroredState(s, "copying state"), c.ACLs.check(s), c.Quotas.check(s), c.cluster().check(s))
	for _, t := range c.Tenants {
		err = cmp.Or(err, checkCopiedTenant(s, t))
	}
	for _, u := range c.Users {
		for _, credential := range u.Credentials {
			if err == nil && len(credential.ServerKey) == 0 {
				err = api.Errorf(api.CodeUnacceptableCredential, "the source cannot decrypt the credential: see its status")
			}
		}
		if len(u.Credentials) > 0 {
			err = cmp.Or(err, (&AlterUser{Name: u.Name, Set: u.Credentials}).check(s))
		}
	}
	for name, writes := range c.Topics {
		err = cmp.Or(err, s.Catalog.CheckTopic(s.Level, name, writes))
	}
	return err
}

func checkCopiedTenant(s *State, t Tenant) (err error) {
	if t.Name != t.Key.Name() || len(t.Admins) > maxTenantAdmins {
		return api.Errorf(api.CodeInvalidRequest, "tenant %.64q has a wrong key, or too many administrators", t.Name)
	}
	for _, admin := range t.Admins {
		err = cmp.Or(err, checkUserName(admin))
	}
	if s.Tenant(t.Key) != nil {
		return cmp.Or(err, t.Limits.Check())
	}
	return cmp.Or(err, (&CreateTenant{AlterTenant: AlterTenant{Key: t.Key}, Initial: t.Limits}).check(s))
}

func (c *MirrorItems) apply(ch *change) (Result, error) {
	if err := ch.s.CheckMirror(c.Link, c.Revision); err != nil {
		return Result{}, err
	}
	if ch.s.Mirrors[c.Link] == nil {
		return Result{}, api.Errorf(api.CodeInvalidRequest, "the command names no mirror")
	}
	for _, step := range []func(*change) error{c.applyTenants, c.applyUsers, c.applyCluster, c.applyTopics} {
		if err := step(ch); err != nil {
			return Result{}, err
		}
	}
	copies := ch.ownCopies(c.Link)
	unmarked := slices.Sorted(slices.Values(c.Unmark))
	items := slices.DeleteFunc(slices.Concat(copies.Items, c.Mark), func(key string) bool {
		_, found := slices.BinarySearch(unmarked, key)
		return found
	})
	slices.Sort(items)
	copies.Items = slices.Compact(items)
	copies.Adopted = cmp.Or(c.Adopted, copies.Adopted)
	return Result{}, nil
}

func (c *MirrorItems) applyTenants(ch *change) error {
	for _, t := range c.Tenants {
		if ch.s.Tenant(t.Key) == nil {
			if _, err := (&CreateTenant{AlterTenant: AlterTenant{Key: t.Key}}).apply(ch); err != nil {
				return err
			}
		}
		t.Name = t.Key.Name()
		ch.ownTenants()[t.Name] = &t
	}
	return nil
}

func (c *MirrorItems) applyUsers(ch *change) error {
	for _, u := range c.Users {
		if err := ch.replaceCredentials(u.Name, u.Credentials); err != nil {
			return err
		}
	}
	return nil
}

func (c *MirrorItems) applyCluster(ch *change) error {
	if _, err := c.ACLs.alter(ch); err != nil {
		return err
	}
	if _, err := c.Quotas.apply(ch); err != nil {
		return err
	}
	_, err := c.cluster().apply(ch)
	return err
}

func (c *MirrorItems) applyTopics(ch *change) error {
	for _, name := range slices.Sorted(maps.Keys(c.Topics)) {
		t := ch.s.Topic(name)
		if t == nil || t.Mirror == nil || t.Mirror.Link != c.Link {
			return api.Errorf(api.CodeUnknownTopicOrPartition, "mirror %q has no topic %q", c.Link, name)
		}
		if err := ch.writeObjects(catalog.Topic(name), t.Settings, c.Topics[name]); err != nil {
			return err
		}
	}
	return nil
}

// MirrorOptions selects what a link copies besides the state of its topics. It needs feature.MirroredState.
type MirrorOptions struct {
	// Tenants is a pattern for the whole names of tenants. An empty one matches none.
	Tenants string `json:"tenants,omitempty"`
	// Users, with all ACLs, and Quotas are those of the default tenant. A copied tenant always has its own.
	Users    bool `json:"users,omitempty"`
	Quotas   bool `json:"quotas,omitempty"`
	Settings bool `json:"settings,omitempty"`
}

// TenantMatcher returns a function that reports whether the options cover a tenant. They always cover the default one.
func (o MirrorOptions) TenantMatcher() func(tenancy.Key) bool {
	re, err := regexp.Compile(o.Tenants)
	if err != nil || o.Tenants == "" {
		return func(k tenancy.Key) bool { return k == tenancy.Default }
	}
	re.Longest()
	return func(k tenancy.Key) bool { return re.FindString(k.Name()) == k.Name() }
}

// repoint makes the topics of a link name its new source as their upstream cluster.
func (ch *change) repoint(link, from, to string) {
	for _, t := range ch.s.MirrorTopics(link) {
		next := *t.Mirror
		next.Upstream = slices.Clone(next.Upstream)
		if i := slices.Index(next.Upstream, from); i >= 0 {
			next.Upstream[i] = to
			ch.ownTopic(t.Name).Mirror = &next
		}
	}
}
