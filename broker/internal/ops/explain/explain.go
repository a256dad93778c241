// Package explain says why the authorizer allows or denies something. Each decision is the authorizer's own, and this
// package only adds the reason.
//
//	explain.go    the operation and its types
//	tasks.go      the permissions that a request needs
//	reasons.go    the reason for one decision
package explain

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	// textMax bounds each text of a request, in bytes.
	textMax = 1024
	// aclsMax bounds Check.ACLs.
	aclsMax = 20
)

// Request asks about a user of the caller's tenant. All names are without the tenant's prefix.
type Request struct {
	// User may begin with "User:". An empty User or Host is the caller's.
	User, Host string
	// Operation is the name of an api.Operation, or one of Tasks.
	Operation string
	// Resource is the name of an api.ResourceType. A task has none.
	Resource string
	Name     string
	// VHost and RoutingKey are for the AMQP tasks. An empty VHost is the default one.
	VHost, RoutingKey string

	// caller is set by the authorizer. It stays zero on a broker that applies no ACLs.
	caller ops.Permissions
}

func (r *Request) userName() string { return strings.TrimPrefix(r.User, api.UserPrincipal+":") }

// Explanation answers a Request.
type Explanation struct {
	Principal, Host string
	// Allowed says that all checks pass.
	Allowed bool
	Checks  []Check
}

// Check is the decision on one permission.
type Check struct {
	Operation api.Operation
	Type      api.ResourceType
	Name      string
	Allowed   bool
	Reason    Reason
	// Text is the reason as a sentence.
	Text string
	// ACLs are the entries that decide. They are left out for a caller who may not list ACLs.
	ACLs []api.ACL
	// Suggestion is the entry that would allow the operation. It is nil if adding an entry does not help.
	Suggestion *api.ACL
}

// OpExplainAccess lets everybody ask what an attempt of its own would show. The entries behind an answer, and answers
// about another user or address, reveal ACLs, so they need what a list of ACLs needs.
var OpExplainAccess = ops.Declare(answer, &ops.Op{Name: "ExplainAccess",
	Resource: api.ResourceCluster, Permission: api.OpDescribe, Tenant: ops.InContext, Authorize: authorize,
	Narrow: func(g ops.Guard) { g.Arg.(*Request).caller = g.Permissions }})

func authorize(g ops.Guard) error {
	req := g.Arg.(*Request)
	user := req.userName()
	isForeign := func(name string) bool { return name != "" && tenancy.Of(g.Scoped(name)) != g.Tenant() }
	if slices.ContainsFunc([]string{user, req.Name, req.VHost}, isForeign) {
		return g.RefuseOutside()
	}
	ownUser := user == "" || g.Scoped(user) == g.Who.Principal.Name
	if ownUser && (req.Host == "" || req.Host == g.Who.Host) {
		return nil
	}
	return g.CheckTarget()
}

// Access explains a decision for the caller of b. It records no refusal for the user that it is about.
func Access(ctx context.Context, b api.Broker, req Request) (Explanation, error) {
	return ops.Invoke(ctx, b, OpExplainAccess, answer, req)
}

// answer runs behind the interceptors, so b checks no ACLs.
func answer(b api.Broker, ctx context.Context, req Request) (Explanation, error) {
	if max(len(req.User), len(req.Host), len(req.Name), len(req.VHost), len(req.RoutingKey)) > textMax {
		return Explanation{}, api.Errorf(api.CodeInvalidRequest, "a name may have at most %d bytes", textMax)
	}
	s := subject{caller: req.caller, tenant: tenancy.FromContext(ctx), who: api.Caller{Principal: api.Anonymous}}
	if req.caller.Who != nil {
		b.SyncMetadata(ctx) // an ACL may just have been changed through another broker
		s.rules, s.who = req.caller.Rules(), *req.caller.Who
	}
	if user := req.userName(); user != "" {
		s.who.Principal = api.Principal{Type: api.UserPrincipal, Name: s.tenant.Qualify(user)}
	}
	s.who.Host = cmp.Or(req.Host, s.who.Host)
	checks, err := s.checksOf(ctx, b, req)
	if err != nil {
		return Explanation{}, err
	}
	if req.caller.Who != nil && !req.caller.MayOnCluster(api.OpDescribe) {
		for i := range checks {
			checks[i].ACLs = nil
		}
	}
	denied := slices.ContainsFunc(checks, func(c Check) bool { return !c.Allowed })
	return Explanation{Principal: s.principal(), Host: s.who.Host, Allowed: !denied, Checks: checks}, nil
}

// ParseOperation returns the operation of ACLs that has a name.
func ParseOperation(name string) (api.Operation, error) {
	for op := api.OpAll; op <= api.OpDescribeTokens; op++ {
		if op.String() == name {
			return op, nil
		}
	}
	return 0, api.Errorf(api.CodeInvalidRequest, "there is no operation %.64q", name)
}

// ParseResource returns the resource type that has a name.
func ParseResource(name string) (api.ResourceType, error) {
	for t := api.ResourceTopic; t <= api.ResourceMQTTTopic && name != ""; t++ {
		if t.String() == name {
			return t, nil
		}
	}
	return 0, api.Errorf(api.CodeInvalidRequest, "there is no resource type %.64q", name)
}
