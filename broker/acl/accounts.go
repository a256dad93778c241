package acl

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// NewClusterRules returns the rules of a cluster: its ACLs, its tenants, and the RabbitMQ permissions of its users.
// What such a permission covers depends on the topics that exist, so decisions call latest, which must be quick.
func NewClusterRules(s *metadata.State, supers []api.Principal, latest func() *metadata.State) *Rules {
	r := NewTenantRules(s.ACLs, supers, s.Tenants)
	r.accounts, r.latest = account.NewIndex(s.Catalog), latest
	for k, own := range r.tenants {
		own.tenant, own.accounts, own.latest = k, r.accounts, latest
	}
	return r
}

// index records what an ACL says about its principal, for the decisions that concern no single resource.
func (r *Rules) index(a api.ACL, e entry) {
	standing := r.standings[e.who]
	standing.Allowed, standing.Denied = standing.Allowed || !e.deny, standing.Denied || e.deny
	if !e.deny && a.Type == api.ResourceCluster && e.implies(api.OpAlter) {
		standing.AltersCluster = true
	}
	r.standings[e.who] = standing
	if !e.deny && (a.Type == api.ResourceTopic || a.Type == api.ResourceGroup) {
		r.allowances[e.who] = append(r.allowances[e.who], allowance{a.Name, a.Pattern == api.PatternPrefixed, e.host})
	}
}

// Administers reports whether a user is a super user, or has an ACL with which it can set the password of one.
func (r *Rules) Administers(who api.Principal) bool {
	_, rules, local := r.of(who)
	return rules != nil && (rules.supers[local] || rules.standings[local].AltersCluster)
}

// allowance is an ACL that allows something on the topics or groups with a name.
type allowance struct {
	name     string
	prefixed bool
	host     hostPattern
}

// reaches reports whether the allowance covers a name that a queue or an exchange of a virtual host can have. prefix
// begins those names, and is empty for the default virtual host.
func (a allowance) reaches(prefix string) bool {
	switch {
	case a.name == all && !a.prefixed:
		return true
	case prefix == "":
		return !strings.HasPrefix(a.name, destination.VHostPrefix)
	}
	return strings.HasPrefix(a.name, prefix) || a.prefixed && strings.HasPrefix(prefix, a.name)
}

func (d *decider) Account(who api.Principal) *account.Account {
	if who.Type != api.UserPrincipal {
		return nil
	}
	return d.accounts.Of(d.tenant.Qualify(who.Name))
}

func (d *decider) Standing(who api.Principal) ops.Standing {
	_, rules, local := d.rules().of(who)
	if rules == nil {
		return ops.Standing{}
	}
	standing := rules.standings[local]
	standing.Super = rules.supers[local]
	return standing
}

func (d *decider) Permits(who api.Principal, need destination.Access) bool {
	a := d.Account(who)
	if a == nil {
		return false
	}
	need.Name.VHost = d.tenant.Qualify(need.Name.VHost) // the rules of a tenant get names without its prefix
	if !a.Permits(d.tenant.Qualify(who.Name), need) {
		return false
	}
	if !need.NamesQueue() {
		return true
	}
	s, topic := d.latest(), need.Name.Topic()
	if need.Use == destination.DurableQueue && s.Topic(topic) == nil && d.rules().reserves(who, need.Name) {
		return false
	}
	return isOpenToPermissions(s, topic)
}

// isOpenToPermissions reports whether a topic name is free, stores a queue, or stores a stream that was declared as
// one. Every other topic, and each subscription to a topic, is accessible only with ACLs.
func isOpenToPermissions(s *metadata.State, name string) bool {
	if _, subscribed := s.SubscriptionQueue(name); subscribed {
		return false
	}
	t := s.Topic(name)
	switch {
	case t == nil:
		return !topicrules.StoresMQTT(name, nil)
	case t.Internal, topicrules.StoresMQTT(name, t.Settings):
		return false
	}
	isStream := destination.CreatedAsStream.Version(s.Catalog.Of(catalog.Topic(name)), "") != 0
	return isStream || t.Settings["queue"] == "true"
}

// reserves reports whether an ACL lets somebody create the topic of a queue in the default virtual host, by its name
// or by a prefix. Whoever created it first with a permission could read what that user writes to it later.
func (r *Rules) reserves(who api.Principal, queue destination.Name) bool {
	_, rules, _ := r.of(who)
	if rules == nil || tenancy.Local(queue.VHost) != destination.DefaultVHost {
		return false
	}
	name, p := tenancy.Local(queue.Topic()), &rules.types[api.ResourceTopic]
	reserved := allowsCreation(p.literal[name])
	for _, n := range p.lengths {
		reserved = reserved || n <= len(name) && allowsCreation(p.prefixed[name[:n]])
	}
	return reserved
}

func allowsCreation(entries []entry) bool {
	for i := range entries {
		if !entries[i].deny && entries[i].implies(api.OpCreate) {
			return true
		}
	}
	return false
}

func (d *decider) MayConnect(who *api.Caller, vhost string) bool {
	k, rules, local := d.rules().of(who.Principal)
	switch {
	case rules == nil, tenancy.Of(vhost) != k:
		return false
	case d.latest == nil, !d.latest().RequiresVHostPermission(), d.Account(who.Principal).In(tenancy.Local(vhost)) != nil:
		return true
	}
	onCluster := func(op api.Operation) bool { return d.Allows(who, op, api.ResourceCluster, api.ClusterName) }
	if onCluster(api.OpCreate) || onCluster(api.OpAlter) {
		return true
	}
	prefix := destination.Name{VHost: tenancy.Local(vhost)}.Topic()
	for _, list := range [...][]allowance{rules.allowances[local], rules.allowances[everybody]} {
		for i := range list {
			if list[i].host.covers(who.Host) && list[i].reaches(prefix) {
				return true
			}
		}
	}
	return false
}
