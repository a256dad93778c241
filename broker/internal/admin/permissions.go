package admin

import (
	"cmp"
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/acl"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// rulesAt are the rules of one revision of the entries.
type rulesAt struct {
	*acl.Rules
	revision uint64
}

// RulesNow are the rules in force. They are made anew when entries have changed.
func (ad *Admin) RulesNow() *acl.Rules {
	if r := ad.rules.Load(); r != nil && r.revision == ad.node.Latest().ACLRevision {
		return r.Rules
	}
	return ad.rebuildRules()
}

// rebuildRules indexes the entries. Every request needs the result after a change, so the first caller does the work
// and the others wait for it.
func (ad *Admin) rebuildRules() *acl.Rules {
	needed := ad.node.Latest().ACLRevision
	ad.rulesMu.Lock()
	defer ad.rulesMu.Unlock()
	s := ad.node.Latest()
	// Rules that were built during the wait serve if they include the change that this caller has seen.
	if r := ad.rules.Load(); r != nil && needed <= r.revision && r.revision <= s.ACLRevision {
		return r.Rules
	}
	r := &rulesAt{acl.NewClusterRules(s, ad.cfg.SuperUsers, ad.node.Latest), s.ACLRevision}
	ad.rules.Store(r)
	return r.Rules
}

// DescribeACLs implements api.Permissions.
func (ad *Admin) DescribeACLs(ctx context.Context, f api.ACLFilter) ([]api.ACL, error) {
	ad.route.Sync(ctx)
	return matching(ad.node.Latest(), tenancy.FromContext(ctx), f), nil
}

// matching returns the stored entries of a tenant that a filter with unprefixed names selects.
func matching(s *metadata.State, tenant tenancy.Key, f api.ACLFilter) (out []api.ACL) {
	for _, a := range s.ACLs {
		if k, local := tenancy.SplitACL(a); k == tenant && acl.Matches(f, local) {
			out = append(out, a)
		}
	}
	return out
}

// CreateACLs implements api.Permissions.
func (ad *Admin) CreateACLs(ctx context.Context, acls []api.ACL) []error {
	errs := make([]error, len(acls))
	var good []api.ACL
	for i, a := range acls {
		if a.Type == api.ResourceSubject && ad.node.Level() < feature.Schemas {
			errs[i] = api.Errorf(api.CodeInvalidRequest, "ACLs on subjects need feature level %d", feature.Schemas)
		} else if a.Type == api.ResourceMQTTTopic && ad.node.Level() < feature.MQTT {
			errs[i] = api.Errorf(api.CodeInvalidRequest, "ACLs on MQTT topics need feature level %d", feature.MQTT)
		} else {
			errs[i] = cmp.Or(acl.Check(a), acl.CheckNetwork(a.Host))
			if errs[i] == nil {
				good = append(good, a)
			}
		}
	}
	if len(good) == 0 {
		return errs
	}
	err := ad.route.Change(ctx, &metadata.AlterACLs{Add: good})
	for i := range errs {
		if errs[i] == nil {
			errs[i] = err
		}
	}
	return errs
}

// DeleteACLs implements api.Permissions.
func (ad *Admin) DeleteACLs(ctx context.Context, filters []api.ACLFilter) ([][]api.ACL, error) {
	s, err := ad.route.UpToDate(ctx)
	if err != nil {
		return nil, err
	}
	out := make([][]api.ACL, len(filters))
	var all []api.ACL
	for i, f := range filters {
		out[i] = matching(s, tenancy.FromContext(ctx), f)
		all = append(all, out[i]...)
	}
	if len(all) == 0 {
		return out, nil
	}
	return out, ad.route.Change(ctx, &metadata.AlterACLs{Remove: all})
}

// AuthorizedOperations implements api.Permissions for callers whom nothing is forbidden.
func (ad *Admin) AuthorizedOperations(t api.ResourceType, _ string) api.Operations {
	return acl.Operations(t, func(api.Operation) bool { return true })
}

// MayDescribe says whether a member of a group may know of a topic.
func (ad *Admin) MayDescribe(principal, host, topic string) bool {
	if !ad.cfg.Guarded {
		return true
	}
	kind, name, _ := strings.Cut(principal, ":")
	return ad.RulesNow().Allows(api.Principal{Type: kind, Name: name}, strings.TrimPrefix(host, "/"), api.OpDescribe,
		api.ResourceTopic, topic)
}
