package acl

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// AllowsWill reports whether the will of a user's MQTT session may be published. A session does not store its client's
// address, so it is enough that the user may write to the topic from some host.
func (r *Rules) AllowsWill(user, topic string) bool {
	c := api.Caller{Principal: api.Principal{Type: api.UserPrincipal, Name: user}}
	if r.allowsFilter(&c, api.OpWrite, topic) { // from a host that no ACL names
		return true
	}
	_, own, who := r.of(c.Principal)
	if own == nil {
		return false
	}
	for _, entries := range [...][]filterEntry{own.filters[who], own.filters[everybody]} {
		for _, e := range entries {
			c.Host = e.host.text
			if !e.deny && c.Host != all && covers(e.filter, topic, who.Name) && r.allowsFilter(&c, api.OpWrite, topic) {
				return true
			}
		}
	}
	return false
}

// AllowsWillOnTopic is AllowsWill for a will that names a Flotilla topic of the user's tenant.
func (r *Rules) AllowsWillOnTopic(user, topic string) bool {
	who := api.Principal{Type: api.UserPrincipal, Name: user}
	return slices.ContainsFunc(r.hostsFor(who), func(host string) bool {
		return r.Allows(who, host, api.OpWrite, api.ResourceTopic, tenancy.Of(user).Qualify(topic))
	})
}

// RoutesWill reports whether a will may also go to a routing key of amq.topic. Nothing has checked that with the
// client's address, so the user must have the permission from every host.
func (r *Rules) RoutesWill(user, key string) bool {
	who := api.Principal{Type: api.UserPrincipal, Name: user}
	need := destination.Access{Op: api.OpWrite, Scope: destination.OneTopic,
		Name: destination.Name{VHost: tenancy.Of(user).Qualify(destination.DefaultVHost), Name: key}}
	return !slices.ContainsFunc(r.hostsFor(who), func(host string) bool { return !need.Granted((*decider)(r), who, host) })
}

// hostsFor returns each host that the topic ACLs of a user's tenant name, and one that none names.
func (r *Rules) hostsFor(who api.Principal) []string {
	hosts := []string{""}
	if _, own, _ := r.of(who); own != nil {
		hosts = slices.AppendSeq(hosts, maps.Keys(own.topicHosts))
	}
	return hosts
}
