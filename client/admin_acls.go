package client

import (
	"context"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// ACL is one entry of Kafka's access control lists. In a filter, an empty text matches anything.
type ACL struct {
	// Resource is topic, group, cluster, transactional-id, subject or mqtt-topic.
	Resource string
	// Name is that of the resource; * stands for all.
	Name string
	// Prefixed: Name is what the names begin with.
	Prefixed bool
	// Principal is User:name; User:* is everybody.
	Principal string
	// Host is an address; * stands for all.
	Host string
	// Operation is all, read, write, create, delete, alter, describe, describe-configs, alter-configs, ...
	Operation string
	// Deny goes before all that is allowed.
	Deny bool
}

// Kafka's numbers.
const (
	aclAny      = 1
	aclLiteral  = 3
	aclPrefixed = 4
	aclDeny     = 2
	aclAllow    = 3
)

var (
	aclResources = []string{
		2: "topic", 3: "group", 4: "cluster", 5: "transactional-id", 6: "delegation-token", 7: "user", 32: "subject",
		33: "mqtt-topic",
	}
	aclOperations = []string{
		2: "all", 3: "read", 4: "write", 5: "create", 6: "delete", 7: "alter", 8: "describe", 9: "cluster-action",
		10: "describe-configs",
		11: "alter-configs", 12: "idempotent-write", 13: "create-tokens", 14: "describe-tokens",
	}
)

// number is that of a name. An empty one is otherwise; one that is not known is 0, which brokers refuse.
func number(names []string, name string, otherwise int32) int32 {
	if name == "" {
		return otherwise
	}
	for i, n := range names {
		if n == name {
			return int32(i)
		}
	}
	return 0
}

func nameOf(names []string, n int32) string {
	if n < 0 || int(n) >= len(names) {
		return ""
	}
	return names[n]
}

func (a ACL) toProto() *pb.Acl {
	out := &pb.Acl{
		ResourceType: number(aclResources, a.Resource, aclAny), ResourceName: a.Name, Pattern: aclLiteral,
		Principal: a.Principal, Host: a.Host,
		Operation: number(aclOperations, a.Operation, aclAny), Permission: aclAllow,
	}
	if a.Prefixed {
		out.Pattern = aclPrefixed
	}
	if a.Deny {
		out.Permission = aclDeny
	}
	return out
}

// toFilter matches both patterns, unless the ACL is prefixed.
func (a ACL) toFilter() *pb.Acl {
	out := a.toProto()
	if !a.Prefixed {
		out.Pattern = aclAny
	}
	return out
}

func aclsFrom(list []*pb.Acl) []ACL {
	out := make([]ACL, len(list))
	for i, a := range list {
		out[i] = ACL{
			Resource: nameOf(aclResources, a.ResourceType), Name: a.ResourceName, Prefixed: a.Pattern == aclPrefixed,
			Principal: a.Principal, Host: a.Host,
			Operation: nameOf(aclOperations, a.Operation), Deny: a.Permission == aclDeny,
		}
	}
	return out
}

// ListACLs lists the entries that match; with filter.Deny, only those that deny.
func (a *Admin) ListACLs(ctx context.Context, filter ACL) ([]ACL, error) {
	q := &pb.ListAclsRequest{Filter: filter.toFilter()}
	if !filter.Deny {
		q.Filter.Permission = aclAny
	}
	r, err := admin(ctx, a, "ListAcls", q,
		func(cn *conn, ctx context.Context, q *pb.ListAclsRequest) (*pb.ListAclsResponse, error) {
			return cn.security.ListAcls(ctx, q)
		})
	return aclsFrom(r.GetAcls()), err
}

// CreateACLs adds entries. Those that are there already stay as they are.
func (a *Admin) CreateACLs(ctx context.Context, acls ...ACL) error {
	q := &pb.CreateAclsRequest{}
	for _, e := range acls {
		q.Acls = append(q.Acls, e.toProto())
	}
	_, err := admin(ctx, a, "CreateAcls", q,
		func(cn *conn, ctx context.Context, q *pb.CreateAclsRequest) (*pb.CreateAclsResponse, error) {
			return cn.security.CreateAcls(ctx, q)
		})
	return err
}

// DeleteACLs deletes the entries that match, and returns them: those that allow or, with filter.Deny, those that deny.
// So taking permissions away never grants one.
func (a *Admin) DeleteACLs(ctx context.Context, filter ACL) ([]ACL, error) {
	r, err := admin(ctx, a, "DeleteAcls", &pb.DeleteAclsRequest{Filter: filter.toFilter()},
		func(cn *conn, ctx context.Context, q *pb.DeleteAclsRequest) (*pb.DeleteAclsResponse, error) {
			return cn.security.DeleteAcls(ctx, q)
		})
	return aclsFrom(r.GetDeleted()), err
}
