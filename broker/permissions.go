package broker

import (
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/acl"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// rulesAt are the rules of one revision of the entries.
type rulesAt struct {
	*acl.Rules
	revision uint64
}

// rulesNow are the rules in force. They are made anew when entries have changed.
func (b *Broker) rulesNow() *acl.Rules {
	s := b.node.State()
	r := b.rules.Load()
	if r == nil || r.revision != s.ACLRevision {
		r = &rulesAt{acl.NewRules(s.ACLs, b.cfg.SuperUsers), s.ACLRevision}
		b.rules.Store(r)
	}
	return r.Rules
}

// DescribeACLs implements api.Permissions.
func (b *Broker) DescribeACLs(ctx context.Context, f api.ACLFilter) ([]api.ACL, error) {
	b.route.Sync(ctx)
	return matching(b.node.State(), f), nil
}

func matching(s *metadata.State, f api.ACLFilter) (out []api.ACL) {
	for _, a := range s.ACLs {
		if acl.Matches(f, a) {
			out = append(out, a)
		}
	}
	return out
}

// CreateACLs implements api.Permissions.
func (b *Broker) CreateACLs(ctx context.Context, acls []api.ACL) []error {
	errs := make([]error, len(acls))
	var good []api.ACL
	for i, a := range acls {
		if errs[i] = acl.Check(a); errs[i] == nil {
			good = append(good, a)
		}
	}
	if len(good) == 0 {
		return errs
	}
	err := b.route.Change(ctx, &metadata.AlterACLs{Add: good})
	for i := range errs {
		if errs[i] == nil {
			errs[i] = err
		}
	}
	return errs
}

// DeleteACLs implements api.Permissions.
func (b *Broker) DeleteACLs(ctx context.Context, filters []api.ACLFilter) ([][]api.ACL, error) {
	s, err := b.route.Current(ctx)
	if err != nil {
		return nil, err
	}
	out := make([][]api.ACL, len(filters))
	var all []api.ACL
	for i, f := range filters {
		out[i] = matching(s, f)
		all = append(all, out[i]...)
	}
	if len(all) == 0 {
		return out, nil
	}
	return out, b.route.Change(ctx, &metadata.AlterACLs{Remove: all})
}

// AuthorizedOperations implements api.Permissions for callers whom nothing is forbidden.
func (b *Broker) AuthorizedOperations(t api.ResourceType, _ string) api.Operations {
	return acl.Operations(t, func(api.Operation) bool { return true })
}

// mayDescribe says whether a member of a group may know of a topic.
func (b *Broker) mayDescribe(principal, host, topic string) bool {
	if !b.guarded() {
		return true
	}
	kind, name, _ := strings.Cut(principal, ":")
	return b.rulesNow().Allows(api.Principal{Type: kind, Name: name}, strings.TrimPrefix(host, "/"), api.OpDescribe,
		api.ResourceTopic, topic)
}
