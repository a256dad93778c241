// Package acl decides what callers may do, as Kafka's authorizer does (KIP-11, KIP-290, KIP-679), and keeps them to it.
//
//	acl.go           entries and filters
//	rules.go         the decision
//	tenantrules.go   the decision across tenants
//	topicfilters.go  the decision on resources that are named by topic filters
//	accounts.go      the decisions that involve RabbitMQ's permissions
//	matching.go      the entries behind a decision
//	host.go          how hosts are compared
//	guard.go         the interceptor that asks for the decision, for all front ends alike
//	decider.go       the decisions that an operation's entry can ask for
//
// Which permissions an operation needs is part of its entry: see broker/internal/ops.
package acl

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// all is the name, host or user that stands for every one.
const all = "*"

// Check returns what is wrong with an entry that somebody wants to create, as CodeInvalidRequest.
func Check(a api.ACL) error {
	wrong := func(format string, args ...any) error { return api.Errorf(api.CodeInvalidRequest, format, args...) }
	_, stored, _ := strings.Cut(a.Principal, ":")
	tenant, a := tenancy.SplitACL(a)
	kind, user, colon := strings.Cut(a.Principal, ":")
	isFilter := a.Type == api.ResourceMQTTTopic
	switch {
	case a.Type < api.ResourceTopic || a.Type > api.ResourceUser && a.Type != api.ResourceSubject && !isFilter:
		return wrong("there is no resource type %d", a.Type)
	case a.Name == "":
		return wrong("the resource has no name: use * for all")
	case isFilter && (a.Pattern != api.PatternLiteral || !filter.Valid(a.Name)):
		return wrong("an ACL on MQTT topics takes a literal topic filter, such as devices/%%u/#")
	case a.Type == api.ResourceCluster && a.Name != api.ClusterName:
		return wrong("the cluster as a resource is called %s, not %q", api.ClusterName, a.Name)
	case a.Pattern != api.PatternLiteral && a.Pattern != api.PatternPrefixed:
		return wrong("pattern type %d is for filters: use literal or prefixed", a.Pattern)
	case !colon || kind == "" || user == "":
		return wrong("%q is not a principal: write User:name, or User:* for all", a.Principal)
	case tenancy.Of(stored) != tenant:
		return wrong("the principal and the resource must belong to the same tenant")
	case a.Host == "":
		return wrong("the host is missing: use * for all")
	case a.Operation < api.OpAll || a.Operation > api.OpDescribeTokens:
		return wrong("unknown ACL operation %d", a.Operation)
	case a.Permission != api.Allow && a.Permission != api.Deny:
		return wrong("permission %d is neither allow nor deny", a.Permission)
	}
	return nil
}

// Matches says whether a filter selects an entry.
func Matches(f api.ACLFilter, a api.ACL) bool {
	return (f.Type == api.ResourceAny || f.Type == a.Type) && matchesName(f, a) &&
		(f.Principal == nil || *f.Principal == a.Principal) && (f.Host == nil || sameHost(*f.Host, a.Host)) &&
		(f.Operation == api.OpAny || f.Operation == a.Operation) &&
		(f.Permission == api.PermissionAny || f.Permission == a.Permission)
}

func matchesName(f api.ACLFilter, a api.ACL) bool {
	if f.Pattern != api.PatternAny && f.Pattern != api.PatternMatch && f.Pattern != a.Pattern {
		return false
	}
	switch {
	case f.Name == nil || *f.Name == a.Name:
		return true
	case f.Pattern != api.PatternMatch:
		return false
	case a.Pattern == api.PatternPrefixed:
		return strings.HasPrefix(*f.Name, a.Name)
	}
	return a.Name == all
}
