package acl

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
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

// allowsFilter decides on a topic or filter in the caller's own tenant.
func (r *Rules) allowsFilter(c *api.Caller, op api.Operation, name string) bool {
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

// usesFilters reports whether any ACL on MQTT topics allows the caller something.
func (r *Rules) usesFilters(c *api.Caller) bool {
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
