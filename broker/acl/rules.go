package acl

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Rules are all entries, arranged for decisions. They do not change.
type Rules struct {
	supers  map[api.Principal]bool
	types   [api.ResourceMQTTTopic + 1]patterns
	filters map[api.Principal][]filterEntry // the ACLs on MQTT topics
	tenants map[tenancy.Key]*Rules

	topicDenials bool            // an entry denies something on a topic
	topicHosts   map[string]bool // the hosts that the entries on topics name
	serial       uint64          // differs for each result of NewRules

	standings  map[api.Principal]ops.Standing
	allowances map[api.Principal][]allowance

	// Only NewClusterRules sets these.
	tenant   tenancy.Key // of the rules in Rules.tenants
	accounts *account.Index
	latest   func() *metadata.State
}

// lastSerial is the serial number of the latest Rules.
var lastSerial atomic.Uint64

// patterns are the entries for one type of resource, by their names.
type patterns struct {
	literal, prefixed map[string][]entry
	lengths           []int // those of the prefixes, rising
}

// entry is what an ACL says about the resources that its name covers.
type entry struct {
	who  api.Principal
	host hostPattern
	op   api.Operation
	deny bool
}

// NewRules arranges entries. supers may do everything, whatever the entries say.
func NewRules(acls []api.ACL, supers []api.Principal) *Rules {
	r := &Rules{supers: map[api.Principal]bool{}, filters: map[api.Principal][]filterEntry{}}
	r.serial, r.topicHosts = lastSerial.Add(1), map[string]bool{}
	r.standings, r.allowances = map[api.Principal]ops.Standing{}, map[api.Principal][]allowance{}
	for _, s := range supers {
		r.supers[s] = true
	}
	for _, a := range acls {
		if a.Type < 0 || int(a.Type) >= len(r.types) {
			continue // of a newer release: nobody asks for it here
		}
		if r.types[a.Type].literal == nil {
			r.types[a.Type] = patterns{literal: map[string][]entry{}, prefixed: map[string][]entry{}}
		}
		kind, name, _ := strings.Cut(a.Principal, ":")
		e := entry{api.Principal{Type: kind, Name: name}, parseHost(a.Host), a.Operation, a.Permission == api.Deny}
		r.index(a, e)
		if a.Type == api.ResourceMQTTTopic {
			r.filters[e.who] = append(r.filters[e.who], filterEntry{a.Name, e})
			continue
		}
		if e.deny && a.Type == api.ResourceTopic {
			r.topicDenials = true
		}
		if a.Type == api.ResourceTopic && a.Host != all {
			r.topicHosts[a.Host] = true
		}
		to := r.types[a.Type].literal
		if a.Pattern == api.PatternPrefixed {
			to = r.types[a.Type].prefixed
		}
		to[a.Name] = append(to[a.Name], e)
	}
	for i := range r.types {
		seen := map[int]bool{}
		for prefix := range r.types[i].prefixed {
			seen[len(prefix)] = true
		}
		r.types[i].lengths = slices.Sorted(maps.Keys(seen))
	}
	return r
}

var everybody = api.Principal{Type: api.UserPrincipal, Name: all}

func (e *entry) concerns(who api.Principal, host string) bool {
	return (e.who == who || e.who == everybody) && e.host.covers(host)
}

// implies says whether whoever may do e.op may do op, too. What is denied implies nothing.
func (e *entry) implies(op api.Operation) bool {
	if e.op == op || e.op == api.OpAll {
		return true
	}
	if e.deny {
		return false
	}
	switch op {
	case api.OpDescribe:
		return e.op == api.OpRead || e.op == api.OpWrite || e.op == api.OpDelete || e.op == api.OpAlter
	case api.OpDescribeConfigs:
		return e.op == api.OpAlterConfigs
	}
	return false
}

// verdict collects what the entries say. An entry that denies goes before all that allow.
type verdict struct{ allowed, denied bool }

func (v *verdict) hear(entries []entry, who api.Principal, host string, op api.Operation) {
	for i := range entries {
		if e := &entries[i]; e.concerns(who, host) && e.implies(op) {
			v.denied = v.denied || e.deny
			v.allowed = v.allowed || !e.deny
		}
	}
}

// Allows says whether somebody may do something with a resource. It allocates nothing.
func (r *Rules) Allows(who api.Principal, host string, op api.Operation, t api.ResourceType, name string) bool {
	v := r.decide(who, host, op, t, name)
	return v.allowed && !v.denied
}

// permits is Allows for a topic. With implied, it is enough that no entry denies.
func (r *Rules) permits(c *api.Caller, op api.Operation, topic string, implied bool) bool {
	v := r.decide(c.Principal, c.Host, op, api.ResourceTopic, topic)
	return (v.allowed || implied) && !v.denied
}

// permitsAll reports whether a caller may do something with every topic that has a prefix.
func (r *Rules) permitsAll(c *api.Caller, op api.Operation, prefix string, implied bool) bool {
	k, rules, _ := r.of(c.Principal)
	if rules == nil {
		return false
	}
	if !rules.topicDenials {
		return r.permits(c, op, prefix+"\x00", implied)
	}
	p := &rules.types[api.ResourceTopic]
	for _, named := range []map[string][]entry{p.literal, p.prefixed} {
		for name := range named {
			if name = k.Qualify(name); strings.HasPrefix(name, prefix) && !r.permits(c, op, name, true) {
				return false
			}
		}
	}
	return r.permits(c, op, prefix+"\x00", implied) // only a prefix or the wildcard covers this name
}

// decideLocal decides within one tenant, by unprefixed names.
func (r *Rules) decideLocal(who api.Principal, host string, op api.Operation, t api.ResourceType, name string) verdict {
	if r.supers[who] {
		return verdict{allowed: true}
	}
	if t == api.ResourceTopic {
		name = api.OriginalTopic(name) // the backlog of a deleted topic keeps the ACLs of its name
	}
	var v verdict
	p := &r.types[t]
	v.hear(p.literal[name], who, host, op)
	if name != all {
		v.hear(p.literal[all], who, host, op)
	}
	for _, n := range p.lengths {
		if n > len(name) {
			break
		}
		v.hear(p.prefixed[name[:n]], who, host, op)
	}
	if behind, ok := destination.Behind(op, name); ok && t == api.ResourceTopic && !v.denied {
		v.denied = !behind.Granted((*decider)(r), who, host)
	}
	return v
}

// AllowsSome says whether there can be a resource of the type with which somebody may do something (KIP-679).
func (r *Rules) AllowsSome(who api.Principal, host string, op api.Operation, t api.ResourceType) bool {
	if _, r, who = r.of(who); r == nil {
		return false
	}
	if r.supers[who] {
		return true
	}
	p := &r.types[t]
	says := func(entries []entry) (v verdict) {
		v.hear(entries, who, host, op)
		return v
	}
	if says(p.literal[all]).denied {
		return false
	}
	// deniedBefore says whether everything that begins so is denied.
	deniedBefore := func(name string) bool {
		return slices.ContainsFunc(p.lengths, func(n int) bool { return n <= len(name) && says(p.prefixed[name[:n]]).denied })
	}
	for name, entries := range p.literal {
		if v := says(entries); v.allowed && !v.denied && (name == all || !deniedBefore(name)) {
			return true
		}
	}
	for prefix, entries := range p.prefixed {
		if says(entries).allowed && !deniedBefore(prefix) {
			return true
		}
	}
	return false
}

// operations are those that there are for each type of resource.
var operations = map[api.ResourceType][]api.Operation{
	api.ResourceTopic: {
		api.OpRead, api.OpWrite, api.OpCreate, api.OpDelete, api.OpAlter, api.OpDescribe, api.OpDescribeConfigs,
		api.OpAlterConfigs,
	},
	api.ResourceGroup: {api.OpRead, api.OpDelete, api.OpDescribe, api.OpDescribeConfigs, api.OpAlterConfigs},
	api.ResourceCluster: {api.OpCreate, api.OpAlter, api.OpDescribe, api.OpClusterAction, api.OpDescribeConfigs,
		api.OpAlterConfigs, api.OpIdempotentWrite},
	api.ResourceTransactionalID: {api.OpWrite, api.OpDescribe},
	api.ResourceSubject: {api.OpRead, api.OpWrite, api.OpDelete, api.OpDescribe, api.OpDescribeConfigs,
		api.OpAlterConfigs},
}

// Operations returns the operations on a type of resource for which may returns true.
func Operations(t api.ResourceType, may func(api.Operation) bool) (set api.Operations) {
	for _, op := range operations[t] {
		if may(op) {
			set |= 1 << op
		}
	}
	return set
}
