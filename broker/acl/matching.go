package acl

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Matching implements explain.Matcher. It visits the entries that decideLocal and allowsFilter hear.
func (d *decider) Matching(c *api.Caller, op api.Operation, t api.ResourceType, name string) (out []api.ACL) {
	_, r, who := d.rules().of(c.Principal)
	if r == nil {
		return nil
	}
	add := func(name string, pattern api.PatternType, entries ...entry) {
		for i := range entries {
			if e := &entries[i]; e.concerns(who, c.Host) && e.implies(op) {
				out = append(out, e.acl(t, name, pattern))
			}
		}
	}
	if t == api.ResourceMQTTTopic {
		for _, e := range slices.Concat(r.filters[who], r.filters[everybody]) {
			if covers(e.filter, name, who.Name) {
				add(e.filter, api.PatternLiteral, e.entry)
			}
		}
		return out
	}
	if t == api.ResourceTopic {
		name = api.OriginalTopic(name)
	}
	p := &r.types[t]
	add(name, api.PatternLiteral, p.literal[name]...)
	if name != all {
		add(all, api.PatternLiteral, p.literal[all]...)
	}
	for _, n := range p.lengths {
		if n <= len(name) {
			add(name[:n], api.PatternPrefixed, p.prefixed[name[:n]]...)
		}
	}
	return out
}

// acl returns the ACL of an entry, with the canonical spelling of its host.
func (e *entry) acl(t api.ResourceType, name string, pattern api.PatternType) api.ACL {
	a := api.ACL{Type: t, Name: name, Pattern: pattern, Principal: e.who.String(), Host: e.host.text, Operation: e.op,
		Permission: api.Allow}
	if e.deny {
		a.Permission = api.Deny
	}
	return a
}
