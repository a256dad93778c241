package acl

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Refused is told of each refusal: who may not do what with which resource. It must be quick.
type Refused func(who api.Caller, op api.Operation, t api.ResourceType, name string)

// Guard keeps callers to what the rules allow them. rules gives those in force now; it is asked at each call and must
// be quick.
func Guard(access api.Access, rules func() *Rules, refused Refused) api.Access {
	return ops.Chain(access, Interceptor(rules, refused))
}

// Interceptor is Guard as one link of the broker's chain.
func Interceptor(rules func() *Rules, refused Refused) ops.Interceptor {
	return &authorizer{rules, refused}
}

type authorizer struct {
	rules   func() *Rules
	refused Refused
}

func (a *authorizer) Before(c *ops.Call) error {
	g := guard{a, c}
	if c.Op == ops.Fetch {
		g.narrowFetch()
		return nil
	}
	if err := g.confine(); err != nil {
		return err
	}
	if err := g.authorize(); err != nil {
		return err
	}
	switch c.Op {
	case ops.CommitMessages:
		return g.commitsMessages(c.Arg.(*mq.Commit))
	case ops.ReceiveShared:
		g.narrowShared()
	case ops.DeleteOffsets:
		narrow(g, c.Arg2.(*[]api.TopicPartition), topicOf)
	case ops.ConsumerHeartbeat: // a regular expression matches only topics that this principal may describe
		c.Arg.(*api.ConsumerHeartbeat).Principal = c.Caller().Principal
	case ops.AuthorizedOperations:
		*c.Result.(*api.Operations) = g.operations(*c.Arg.(*api.ResourceType), *c.Arg2.(*string))
		c.Answer()
	}
	return nil
}

func (a *authorizer) After(c *ops.Call) {
	g := guard{a, c}
	if c.Op == ops.Fetch {
		g.completeFetch()
		return
	}
	if c.Op.Check == ops.Twice { // during the wait, an ACL may have been removed or the user deleted
		if err := cmp.Or(api.CheckSession(c.Context), g.authorize()); err != nil {
			g.withdraw(err)
			return
		}
	}
	switch c.Op {
	case ops.ReceiveShared:
		g.completeShared()
	case ops.DeleteOffsets:
		g.completeDeleteOffsets()
	case ops.GetSchema, ops.ListSubjects, ops.ListSchemas, ops.SchemaReferrers, ops.ExportSchemas:
		g.filterSchemas()
	default:
		g.hideTenants()
		g.filter()
	}
}

// guard checks one call. A resource that the caller may not see and one that does not exist are answered alike.
type guard struct {
	*authorizer
	*ops.Call
}

func (g guard) may(op api.Operation, t api.ResourceType, name string) bool {
	return g.rules().Allows(g.Caller().Principal, g.Caller().Host, op, t, name)
}

// verbs are for messages.
var verbs = map[api.Operation]string{
	api.OpRead: "read", api.OpWrite: "write to", api.OpCreate: "create", api.OpDelete: "delete", api.OpAlter: "alter",
	api.OpDescribe:        "describe",
	api.OpDescribeConfigs: "see the settings of", api.OpAlterConfigs: "alter the settings of",
	api.OpClusterAction: "act for",
}

// refusals say which code a type of resource has, and what it is called.
var refusals = map[api.ResourceType]struct {
	code api.Code
	noun string
}{
	api.ResourceTopic:           {api.CodeTopicNotAuthorized, "topic"},
	api.ResourceGroup:           {api.CodeGroupNotAuthorized, "group"},
	api.ResourceCluster:         {api.CodeClusterNotAuthorized, "the cluster"},
	api.ResourceTransactionalID: {api.CodeTransactionalIDNotAuthorized, "transactional ID"},
	api.ResourceSubject:         {api.CodeClusterNotAuthorized, "subject"},
	api.ResourceMQTTTopic:       {api.CodeTopicNotAuthorized, "MQTT topic"},
}

// check is an error unless the caller may do it.
func (g guard) check(op api.Operation, t api.ResourceType, name string) error {
	if g.may(op, t, name) {
		return nil
	}
	return g.refuse(op, t, name)
}

func (g guard) refuse(op api.Operation, t api.ResourceType, name string) *api.Error {
	return g.refusal(g.Caller(), op, t, name)
}

func (a *authorizer) refusal(who *api.Caller, op api.Operation, t api.ResourceType, name string) *api.Error {
	a.refused(*who, op, t, name)
	r := refusals[t]
	if t == api.ResourceCluster {
		return api.Errorf(r.code, "%s may not %s %s", who.Principal, verbs[op], r.noun)
	}
	if behind, ok := topicsBehind(op, tenancy.Local(name)); ok && t == api.ResourceTopic {
		return api.Errorf(r.code, "%s may not %s topic %q, to which the ACLs of %q also apply", who.Principal, verbs[op],
			name, behind.resource())
	}
	return api.Errorf(r.code, "%s may not %s %s %q", who.Principal, verbs[op], r.noun, name)
}

func (g guard) topic(op api.Operation, name string) error {
	return g.check(op, api.ResourceTopic, name)
}

func (g guard) group(op api.Operation, name string) error {
	return g.check(op, api.ResourceGroup, name)
}

func (g guard) cluster(op api.Operation) error {
	return g.check(op, api.ResourceCluster, api.ClusterName)
}

// operations returns what the caller may do with a resource. Of the cluster, that needs the permission to describe it.
func (g guard) operations(t api.ResourceType, name string) api.Operations {
	if t == api.ResourceCluster && !g.may(api.OpDescribe, t, name) {
		return 0
	}
	return Operations(t, func(op api.Operation) bool { return g.may(op, t, name) })
}
