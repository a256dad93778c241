package acl

import "github.com/flotilla-log/flotilla/broker/api"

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
