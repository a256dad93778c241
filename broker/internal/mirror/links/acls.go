package links

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// copyACLs adds the source's ACLs for the given topics and groups. A prefix or wildcard becomes one ACL per name, so
// that it grants nothing on this cluster's other resources.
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
		err = r.addACLs(ctx, missingACLs(resp.Resources, r.state().ACLs, names))
	}
	return r.tolerate(err, "the ACL list of", r.link.Source.String())
}

// addACLs allows nothing until every denial is stored.
func (r *round) addACLs(ctx context.Context, acls map[api.Permission][]api.ACL) error {
	const perRequest = 100
	for _, permission := range []api.Permission{api.Deny, api.Allow} {
		for chunk := range slices.Chunk(acls[permission], perRequest) {
			if err := cmp.Or(r.cfg.CreateACLs(ctx, chunk)...); err != nil {
				return err
			}
		}
	}
	return nil
}

func missingACLs(
	theirs []kmsg.DescribeACLsResponseResource, ours []api.ACL, names map[api.ResourceType][]string,
) map[api.Permission][]api.ACL {
	out, have := map[api.Permission][]api.ACL{}, map[api.ACL]bool{}
	for _, a := range ours {
		have[a] = true
	}
	for _, res := range theirs {
		for _, entry := range res.ACLs {
			a := api.ACL{Type: api.ResourceType(res.ResourceType), Name: res.ResourceName,
				Pattern: api.PatternType(res.ResourcePatternType), Principal: entry.Principal, Host: entry.Host,
				Operation: api.Operation(entry.Operation), Permission: api.Permission(entry.PermissionType)}
			for _, name := range names[a.Type] {
				narrow := a
				narrow.Name, narrow.Pattern = name, api.PatternLiteral
				if name != "*" && covers(a, name) && !have[a] && !have[narrow] {
					out[a.Permission], have[narrow] = append(out[a.Permission], narrow), true
				}
			}
		}
	}
	return out
}

func covers(a api.ACL, name string) bool {
	if a.Pattern == api.PatternPrefixed {
		return strings.HasPrefix(name, a.Name)
	}
	return a.Name == name || a.Name == "*"
}
