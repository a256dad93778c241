package ops

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Rules are the ACLs of one moment. Package acl implements them. Names are stored names.
type Rules interface {
	destination.Topics
	// Allows reports whether a caller may do something with a resource.
	Allows(who *api.Caller, op api.Operation, t api.ResourceType, name string) bool
	// AllowsSome reports whether there can be a resource of a type with which a caller may do something.
	AllowsSome(who *api.Caller, op api.Operation, t api.ResourceType) bool
	// Operations returns all that a caller may do with a resource.
	Operations(who *api.Caller, t api.ResourceType, name string) api.Operations
	// AllowsFilter decides on a topic or topic filter of api.ResourceMQTTTopic, without a tenant's prefix.
	AllowsFilter(who *api.Caller, op api.Operation, name string) bool
	// AllowsSomeFilter reports whether any ACL of that resource type allows a caller something.
	AllowsSomeFilter(who *api.Caller) bool
	// DeniesTopics returns false if no ACL of a caller's tenant denies anything on a topic.
	DeniesTopics(who *api.Caller) bool
	// IsSuperUser reports whether a caller needs no ACLs in its tenant.
	IsSuperUser(who *api.Caller) bool
	// IsOperator reports whether a caller may alter the cluster itself, and not only a tenant.
	IsOperator(who *api.Caller) bool
	// Account returns the RabbitMQ tags and permissions of a user, or nil.
	Account(who api.Principal) *account.Account
	// Standing says whether a user is a super user, and whether ACLs name it.
	Standing(who api.Principal) Standing
	// MayConnect reports whether a caller may open a connection to a virtual host.
	MayConnect(who *api.Caller, vhost string) bool
	// Revision is equal only for equal rules. It identifies them without keeping them in memory.
	Revision() uint64
}

// Authority has the ACLs in force, and records refusals. Its methods are quick.
type Authority interface {
	Rules() Rules
	Refused(who api.Caller, op api.Operation, t api.ResourceType, name string)
}

// Permissions applies the ACLs in force to one caller. Unlike a Guard, it may outlive a call.
type Permissions struct {
	Authority
	Who *api.Caller
}

// May reports whether the caller has a permission. It records no refusal.
func (p Permissions) May(op api.Operation, t api.ResourceType, name string) bool {
	return p.Rules().Allows(p.Who, op, t, name)
}

// MayOnCluster is May for the cluster. For a tenant's user, the cluster stands for the tenant.
func (p Permissions) MayOnCluster(op api.Operation) bool { return p.May(op, cluster, api.ClusterName) }

// Check returns a refusal unless the caller has a permission.
func (p Permissions) Check(op api.Operation, t api.ResourceType, name string) error {
	if p.May(op, t, name) {
		return nil
	}
	return p.Refuse(op, t, name)
}

// Topic is Check for a topic.
func (p Permissions) Topic(op api.Operation, name string) error { return p.Check(op, topic, name) }

// Group is Check for a group.
func (p Permissions) Group(op api.Operation, name string) error { return p.Check(op, group, name) }

// Cluster is Check for the cluster.
func (p Permissions) Cluster(op api.Operation) error { return p.Check(op, cluster, api.ClusterName) }

// DeniesTopic reports whether an ACL denies the caller an operation on a topic name.
func (p Permissions) DeniesTopic(op api.Operation, name string) bool {
	_, denied := p.Rules().OnTopic(p.Who.Principal, p.Who.Host, op, name)
	return denied
}

// MayDescribeQueue decides on a subscription that is a queue. It needs the permission on its topic and its group, and
// no denial of its name.
func (p Permissions) MayDescribeQueue(q api.QueueRef) bool {
	return p.May(describe, topic, q.Queue) && p.May(describe, group, q.Subscription) &&
		!p.DeniesTopic(describe, q.Subscription)
}

// MayKnowSource reports whether a reply may name the topic of a subscription, which is also one of its settings. source
// is empty if the topic was deleted.
func (p Permissions) MayKnowSource(subscription, source string) bool {
	return source == "" || p.May(describe, topic, source) || p.seesSettings(subscription)
}

// seesSettings includes a caller that may alter a group's settings, since a change of one field writes the others back.
func (p Permissions) seesSettings(name string) bool {
	return p.May(describeConfigs, group, name) || p.May(alterConfigs, group, name)
}

func (p Permissions) topics(op api.Operation, names []string) (err error) {
	for i := 0; i < len(names) && err == nil; i++ {
		err = p.Topic(op, names[i])
	}
	return err
}

// FoundTopic is Topic for a name that the broker has looked up, and that the caller has not given.
func (p Permissions) FoundTopic(op api.Operation, name string) error {
	if p.May(op, topic, name) {
		return nil
	}
	return p.RefuseFound(op, name)
}

// RefuseFound is the refusal of FoundTopic. Unless the caller may describe the topic, only the audit log gets its name.
func (p Permissions) RefuseFound(op api.Operation, name string) error {
	err := p.Refuse(op, topic, name)
	if p.May(describe, topic, name) {
		return err
	}
	return api.Errorf(api.CodeTopicNotAuthorized, "%s may not %s a topic that this request involves", p.Who.Principal,
		verbs[op])
}

// Need is an operation on a resource.
type Need struct {
	Operation api.Operation
	Type      api.ResourceType
	Name      string
}

// Lacking is the cause of a refusal within the caller's tenant. Its name has no tenant's prefix.
type Lacking struct{ Need }

func (l *Lacking) Error() string { return "a permission is missing" }

// Refuse records a refusal, and returns its error.
func (p Permissions) Refuse(op api.Operation, t api.ResourceType, name string) *api.Error {
	p.Refused(*p.Who, op, t, name)
	err := p.refusal(op, t, name)
	if t == cluster || tenancy.Of(name) == p.Tenant() {
		err.Cause = &Lacking{Need{op, t, tenancy.Local(name)}}
	}
	return err
}

func (p Permissions) refusal(op api.Operation, t api.ResourceType, name string) *api.Error {
	code, action := Wording(op, t)
	if t == cluster {
		return api.Errorf(code, "%s may not %s", p.Who.Principal, action)
	}
	if behind, ok := destination.Behind(op, tenancy.Local(name)); ok && t == topic {
		return api.Errorf(code, "%s may not %s %q, to which the ACLs of %q also apply", p.Who.Principal, action, name,
			behind.Resource())
	}
	return api.Errorf(code, "%s may not %s %q", p.Who.Principal, action, name)
}

// Wording returns the code of a refusal, and what was refused, such as "write to topic".
func Wording(op api.Operation, t api.ResourceType) (code api.Code, action string) {
	return refusals[t].code, verbs[op] + " " + refusals[t].noun
}

var verbs = map[api.Operation]string{
	read: "read", write: "write to", create: "create", remove: "delete", alter: "alter", describe: "describe",
	describeConfigs: "see the settings of", alterConfigs: "alter the settings of", api.OpClusterAction: "act for",
}

// refusals say which code a type of resource has, and what it is called.
var refusals = map[api.ResourceType]struct {
	code api.Code
	noun string
}{
	topic:                 {api.CodeTopicNotAuthorized, "topic"},
	group:                 {api.CodeGroupNotAuthorized, "group"},
	cluster:               {api.CodeClusterNotAuthorized, "the cluster"},
	txnID:                 {api.CodeTransactionalIDNotAuthorized, "transactional ID"},
	api.ResourceSubject:   {api.CodeClusterNotAuthorized, "subject"},
	api.ResourceMQTTTopic: {api.CodeTopicNotAuthorized, "MQTT topic"},
}

// IsRefusal reports whether an error means that the caller lacks a permission.
func IsRefusal(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeTopicNotAuthorized, api.CodeGroupNotAuthorized, api.CodeClusterNotAuthorized,
		api.CodeTransactionalIDNotAuthorized:
		return true
	}
	return false
}

// Tenant returns the caller's tenant.
func (p Permissions) Tenant() tenancy.Key { return tenancy.OfCaller(p.Who) }

// Foreign reports whether a stored name is in a tenant that the caller may not know of.
func (p Permissions) Foreign(name string) bool {
	return name != "" && tenancy.Of(name) != p.Tenant() && !p.Rules().IsOperator(p.Who)
}

// Guard checks one call. A resource that the caller may not see and one that does not exist are answered alike.
type Guard struct {
	Permissions
	*Call
}

// Subscription protects a subscription that has a name like the consumer group of that name. If the subscription is a
// queue, a denial on the topic name of that queue applies too.
func (g Guard) Subscription(op api.Operation, name string) error {
	if name == "" {
		return nil
	}
	if err := g.Group(op, name); err != nil {
		return err
	}
	return g.queueNotDenied(op, name)
}

// queueNotDenied refuses a subscription that is a queue if an ACL denies the operation on its name.
func (g Guard) queueNotDenied(op api.Operation, subscription string) error {
	if !g.DeniesTopic(op, subscription) {
		return nil
	}
	source, err := g.SourceOfQueue(subscription)
	if source != "" {
		return g.Refuse(op, topic, subscription)
	}
	return err
}

// SourceOfQueue returns the topic of a subscription that is a queue. For any other name it returns "".
func (g Guard) SourceOfQueue(name string) (string, error) {
	s, err := g.Rest().DescribeSubscription(g.Context, name)
	switch {
	case err != nil && api.CodeOf(err) != api.CodeUnknownGroup:
		return "", err
	case err == nil && s.IsQueue():
		return s.Topic, nil
	}
	return "", nil
}

// CheckTarget checks the permission in the entry, on the resource that the call names.
func (g Guard) CheckTarget() error {
	if g.Op.Resource == cluster {
		return g.Cluster(g.Op.Permission)
	}
	name, ok := g.Target()
	if !ok {
		return g.NoRule()
	}
	return g.Check(g.Op.Permission, g.Op.Resource, name)
}

// CheckConfined is CheckTarget for a permission on the cluster. It also keeps the stored name in the caller's tenant.
func (g Guard) CheckConfined(name string) error {
	if g.Foreign(name) {
		return g.RefuseOutside()
	}
	return g.CheckTarget()
}

// RefuseOutside refuses a call that reaches outside the caller's tenant.
func (g Guard) RefuseOutside() error {
	err := g.Refuse(g.Op.Permission, cluster, api.ClusterName)
	err.Cause = nil // no ACL would allow it
	return err
}

// NoRule is the error of an entry that does not say how to authorize a call.
func (g Guard) NoRule() error {
	return api.Errorf(api.CodeInternal, "operation %s has no authorization rule", g.Op.Name)
}

// Scoped returns the stored form of a name in a call whose rule for tenants is InContext.
func (g Guard) Scoped(name string) string { return tenancy.FromContext(g.Context).Qualify(name) }

// HideItems removes the items whose resource the caller may not describe.
func HideItems[T any](g Guard, list *[]T, t api.ResourceType, name func(T) string) {
	*list = slices.DeleteFunc(*list, func(item T) bool { return !g.May(describe, t, name(item)) })
}

// HideForeign removes other tenants' items from a list that a permission on the cluster shows in full.
func HideForeign[T any](g Guard, list *[]T, name func(T) string) {
	*list = slices.DeleteFunc(*list, func(item T) bool { return g.Foreign(name(item)) })
}

func itself(name string) string { return name }
