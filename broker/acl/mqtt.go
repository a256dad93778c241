package acl

import (
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// userLevel stands for the caller's name in the filter of an ACL.
const userLevel = "%u"

// filterEntry is an ACL on the MQTT topics that match a filter.
type filterEntry struct {
	filter string
	entry
}

// covers reports whether an ACL's filter matches every topic that name, a topic or a filter, matches.
func covers(pattern, name, user string) bool {
	if pattern == all {
		return true
	}
	more := true
	for want := range strings.SplitSeq(pattern, "/") {
		if want == "#" {
			return true
		}
		if !more {
			return false
		}
		var level string
		level, name, more = strings.Cut(name, "/")
		switch {
		case level == "#":
			return false
		case want == userLevel:
			if level != user || level == "+" {
				return false
			}
		case want != "+" && want != level:
			return false
		}
	}
	return !more
}

// allowsMQTT decides on a topic or filter in the caller's own tenant.
func (r *Rules) allowsMQTT(c *api.Caller, op api.Operation, name string) bool {
	_, r, who := r.of(c.Principal)
	if r == nil || r.supers[who] {
		return r != nil
	}
	allowed := false
	for _, entries := range [...][]filterEntry{r.filters[who], r.filters[everybody]} {
		for i := range entries {
			if e := &entries[i]; e.host.covers(c.Host) && e.implies(op) && covers(e.filter, name, who.Name) {
				if e.deny {
					return false
				}
				allowed = true
			}
		}
	}
	return allowed
}

// usesMQTT reports whether any ACL on MQTT topics allows the caller something.
func (r *Rules) usesMQTT(c *api.Caller) bool {
	_, r, who := r.of(c.Principal)
	if r == nil {
		return false
	}
	for _, entries := range [...][]filterEntry{r.filters[who], r.filters[everybody]} {
		for i := range entries {
			if !entries[i].deny && entries[i].host.covers(c.Host) {
				return true
			}
		}
	}
	return r.supers[who]
}

func (g guard) authorizeMQTT() error {
	d := device{g.authorizer, g.Caller()}
	switch req := g.Arg.(type) {
	case *mqtt.Traffic:
		return d.Publish(req.Topic)
	case *mqtt.ConnectRequest:
		if !g.rules().usesMQTT(d.caller) {
			g.refused(*d.caller, api.OpRead, api.ResourceMQTTTopic, g.scoped(all))
			return api.Errorf(api.CodeTopicNotAuthorized, "%s may not use any MQTT topic", d.caller.Principal)
		}
		req.User, req.Permissions = d.caller.Principal.Name, device{g.authorizer, new(*d.caller)}
		_, rules, who := g.rules().of(d.caller.Principal)
		req.SuperUser = rules != nil && rules.supers[who]
		return nil
	}
	return g.noRule()
}

// removesMQTTFilters asks for the permission that setting filters needs, because their removal drops the backlogs of
// other users. A request that replaces all settings may name filters that the topic does not have. It then loses that
// part, so that it cannot remove filters that are set meanwhile.
func (g guard) removesMQTTFilters(req *api.AlterTopicRequest) error {
	value, set := req.Set[mqtt.FiltersSetting]
	removes := value == "" && (set || slices.Contains(req.Unset, mqtt.FiltersSetting))
	if !removes || g.may(api.OpAlterConfigs, api.ResourceCluster, api.ClusterName) {
		return nil
	}
	settings, err := g.Rest().TopicSettings(g.Context, req.Name)
	if err != nil {
		return err
	}
	for _, s := range settings {
		if s.Key == mqtt.FiltersSetting && s.Value != "" {
			return g.refuse(api.OpAlterConfigs, api.ResourceCluster, api.ClusterName)
		}
	}
	req.Set = maps.Clone(req.Set)
	delete(req.Set, mqtt.FiltersSetting)
	req.Unset = slices.DeleteFunc(slices.Clone(req.Unset), func(key string) bool { return key == mqtt.FiltersSetting })
	return nil
}

// device implements mqtt.Permissions.
type device struct {
	*authorizer
	caller *api.Caller
}

func (d device) Publish(topic string) error { return d.check(api.OpWrite, topic) }

func (d device) Receive(topic string) bool { return d.rules().allowsMQTT(d.caller, api.OpRead, topic) }

func (d device) Subscribe(share, filter string) error {
	group := tenancy.OfCaller(d.caller).Qualify(share)
	if share != "" && !d.rules().Allows(d.caller.Principal, d.caller.Host, api.OpRead, api.ResourceGroup, group) {
		return d.refuse(api.OpRead, api.ResourceGroup, share)
	}
	return d.check(api.OpRead, filter)
}

func (d device) check(op api.Operation, name string) error {
	if d.rules().allowsMQTT(d.caller, op, name) {
		return nil
	}
	return d.refuse(op, api.ResourceMQTTTopic, name)
}

func (d device) refuse(op api.Operation, t api.ResourceType, name string) error {
	name = name[:min(len(name), mqtt.MaxFilter)]
	d.refused(*d.caller, op, t, tenancy.OfCaller(d.caller).Qualify(name))
	return api.Errorf(refusals[t].code, "user %s may not %s %s %q",
		tenancy.Local(d.caller.Principal.Name), verbs[op], refusals[t].noun, name)
}
