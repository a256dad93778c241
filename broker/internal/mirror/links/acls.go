package links

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// copyACLs adds the source's ACLs for the given topics and groups. A prefix or wildcard becomes one ACL per name, so
// that it grants nothing on this cluster's other resources. Copies that the source has revoked are removed.
func (r *round) copyACLs(ctx context.Context, topics, groups []string) error {
	if !r.link.ACLs {
		return nil
	}
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, r.src)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err == nil {
		names := map[api.ResourceType][]string{api.ResourceTopic: topics, api.ResourceGroup: groups}
		add, remove := r.diffACLs(aclsOf(resp.Resources), names)
		err = r.storeACLs(ctx, add, remove)
	}
	return r.tolerate(err, "the ACL list of", r.link.Source.String())
}

// storeACLs orders its steps so that a failure leaves no more allowed than before, or than at the source.
func (r *round) storeACLs(ctx context.Context, add, remove map[api.Permission][]api.ACL) error {
	var steps []metadata.AlterACLs
	for chunk := range slices.Chunk(remove[api.Allow], perRequest) {
		steps = append(steps, metadata.AlterACLs{Remove: chunk})
	}
	for chunk := range slices.Chunk(slices.Concat(add[api.Deny], add[api.Allow]), perRequest) {
		steps = append(steps, metadata.AlterACLs{Add: chunk})
	}
	for chunk := range slices.Chunk(remove[api.Deny], perRequest) {
		steps = append(steps, metadata.AlterACLs{Remove: chunk})
	}
	for _, step := range steps {
		cmd := &metadata.MirrorCopy{Link: r.link.Name, Revision: r.link.Revision, ACLs: step}
		if err := r.route.Change(ctx, cmd); err != nil {
			return err
		}
	}
	return nil
}

// diffACLs returns the ACLs to add and to remove. Removals do not depend on names, which a failure can leave
// incomplete.
func (r *round) diffACLs(
	theirs []api.ACL, names map[api.ResourceType][]string,
) (add, remove map[api.Permission][]api.ACL) {
	add, remove = map[api.Permission][]api.ACL{}, map[api.Permission][]api.ACL{}
	copied, source := r.copied().ACLs, setOf(theirs)
	for _, a := range copied {
		if !source.implies(a) {
			remove[a.Permission] = append(remove[a.Permission], a)
		}
	}
	have, denialMissing := setOf(slices.Concat(r.state().LocalACLs(), copied)), false
	for _, a := range theirs {
		for _, name := range names[a.Type] {
			narrow := renamed(a, api.PatternLiteral, name)
			if name == "*" || !covers(a, name) || have.implies(narrow) {
				continue
			}
			if err := r.cfg.CheckACL(narrow); err != nil {
				r.warn("an ACL of %q for %q is not copied: %v", a.Principal, name, err)
				denialMissing = denialMissing || a.Permission == api.Deny
				continue
			}
			add[a.Permission], have[narrow] = append(add[a.Permission], narrow), true
		}
	}
	if denialMissing {
		r.warn("no further permission is copied while a denial cannot be")
		add[api.Allow], remove[api.Deny] = nil, nil
	}
	return add, remove
}

func aclsOf(resources []kmsg.DescribeACLsResponseResource) (out []api.ACL) {
	for _, res := range resources {
		for _, entry := range res.ACLs {
			out = append(out, api.ACL{Type: api.ResourceType(res.ResourceType), Name: res.ResourceName,
				Pattern: api.PatternType(res.ResourcePatternType), Principal: entry.Principal, Host: entry.Host,
				Operation: api.Operation(entry.Operation), Permission: api.Permission(entry.PermissionType)})
		}
	}
	return out
}

type aclSet map[api.ACL]bool

func setOf(acls []api.ACL) aclSet {
	out := aclSet{}
	for _, a := range acls {
		out[a] = true
	}
	return out
}

// implies reports whether the set has a literal ACL, or the same with a wildcard or a prefix of its name.
func (s aclSet) implies(a api.ACL) bool {
	found := s[a] || s[renamed(a, api.PatternLiteral, "*")]
	for n := 0; !found && n <= len(a.Name); n++ {
		found = s[renamed(a, api.PatternPrefixed, a.Name[:n])]
	}
	return found
}

func renamed(a api.ACL, pattern api.PatternType, name string) api.ACL {
	a.Pattern, a.Name = pattern, name
	return a
}

func covers(a api.ACL, name string) bool {
	if a.Pattern == api.PatternPrefixed {
		return strings.HasPrefix(name, a.Name)
	}
	return a.Name == name || a.Name == "*"
}
