package client

import (
	"context"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// AccessQuestion asks whether a user of the caller's tenant may do something.
type AccessQuestion struct {
	// User may begin with "User:". An empty User or Host is the caller's.
	User, Host string
	// Operation is that of an ACL, or a task: amqp-consume, amqp-publish, mqtt-publish, mqtt-subscribe or
	// rabbitmq-admin.
	Operation string
	// Resource is that of an ACL. A task has none.
	Resource string
	// Name is that of the resource, or the queue, exchange, MQTT topic or filter of a task.
	Name string
	// VHost and RoutingKey are for the AMQP tasks. An empty VHost is the default one.
	VHost, RoutingKey string
}

// AccessExplanation answers an AccessQuestion.
type AccessExplanation struct {
	Principal, Host string
	// Allowed says that all checks pass.
	Allowed bool
	Checks  []AccessCheck
}

// AccessCheck is the authorizer's decision on one permission.
type AccessCheck struct {
	Operation, Resource, Name string
	Allowed                   bool
	// Reason is authorization-off, super-user, tenant-administrator, allow, implied, rabbitmq-permission, rabbitmq-tag,
	// no-acl-needed, deny, restricted or no-match. Text is the reason as a sentence.
	Reason, Text string
	// ACLs are up to 20 of the entries that decide. They need the describe permission on the cluster.
	ACLs []ACL
	// Suggestion is the entry that would allow the operation. It is nil if adding an entry does not help.
	Suggestion *ACL
}

// ExplainAccess says why something is allowed or denied. A question about another user or address needs the describe
// permission on the cluster.
func (a *Admin) ExplainAccess(ctx context.Context, question AccessQuestion) (AccessExplanation, error) {
	q := &pb.ExplainAccessRequest{User: question.User, Host: question.Host, Operation: question.Operation,
		Resource: question.Resource, Name: question.Name, Vhost: question.VHost, RoutingKey: question.RoutingKey}
	r, err := admin(ctx, a, "ExplainAccess", q,
		func(cn *conn, ctx context.Context, q *pb.ExplainAccessRequest) (*pb.ExplainAccessResponse, error) {
			return pb.NewAccessClient(cn.cc).ExplainAccess(ctx, q)
		})
	out := AccessExplanation{Principal: r.GetPrincipal(), Host: r.GetHost(), Allowed: r.GetAllowed()}
	for _, c := range r.GetChecks() {
		check := AccessCheck{Operation: c.Operation, Resource: c.Resource, Name: c.Name, Allowed: c.Allowed,
			Reason: c.Reason, Text: c.Text, ACLs: aclsFrom(c.Acls)}
		if c.Suggestion != nil {
			check.Suggestion = &aclsFrom([]*pb.Acl{c.Suggestion})[0]
		}
		out.Checks = append(out.Checks, check)
	}
	return out, err
}
