package mq

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
)

// A queue that is a subscription has the ACLs of its topic and of its group. An ACL for its name allows nothing, but
// one that denies applies. Each call is checked twice: by what the name seems to stand for, and in CheckSource.

// queueAccess is an access to a queue.
type queueAccess struct {
	destination.Access
	source string // see Queue.Source
}

// resource is an operation on something that ACLs name.
type resource struct {
	op   api.Operation
	kind api.ResourceType
	name string
}

// lacking returns the first permission that a caller needs and does not have.
func (a queueAccess) lacking(rules ops.Rules, who *api.Caller) (resource, bool) {
	a.Implied = a.Implied || a.source != ""
	if !a.Granted(rules, who.Principal, who.Host) {
		return resource{a.Op, api.ResourceTopic, a.Resource()}, true
	}
	for _, r := range a.ofSubscription() {
		if !rules.Allows(who, r.op, r.kind, r.name) {
			return r, true
		}
	}
	return resource{}, false
}

// ofSubscription lists what the operation needs on any subscription, through any protocol.
func (a queueAccess) ofSubscription() []resource {
	if a.source == "" {
		return nil
	}
	onTopic := resource{api.OpRead, api.ResourceTopic, a.source}
	onGroup := resource{a.Op, api.ResourceGroup, a.Name.Topic()}
	switch a.Op {
	case api.OpDescribe:
		onTopic.op = api.OpDescribe
	case api.OpCreate:
		onGroup.op = api.OpRead
		return []resource{onTopic, onGroup, {api.OpAlterConfigs, api.ResourceGroup, onGroup.name}}
	}
	return []resource{onTopic, onGroup}
}

// require names the source in a refusal only to a caller who may know it.
func (a queueAccess) require(p ops.Permissions) error {
	r, lacks := a.lacking(p.Rules(), p.Who)
	if !lacks {
		return nil
	}
	onSource := r.kind == api.ResourceTopic && r.name == a.source
	if onSource && !p.MayKnowSource(a.Name.Topic(), a.source) {
		return p.RefuseFound(r.op, r.name)
	}
	return p.Refuse(r.op, r.kind, r.name)
}

// sourceOf returns the topic of the subscription that has a queue's name, or "". It may ask the controller, so it does
// not look unless the caller may know of that subscription.
func sourceOf(g ops.Guard, n destination.Name) (string, error) {
	if !g.May(api.OpDescribe, api.ResourceGroup, n.Topic()) {
		return "", nil
	}
	return g.SourceOfQueue(n.Topic())
}

// precheckQueue passes a caller who has the access to a queue's name, or to the subscription with that name.
func precheckQueue(g ops.Guard, byName destination.Access) error {
	if hasAccess(g.Permissions, byName) {
		return nil
	}
	source, err := sourceOf(g, byName.Name)
	if err != nil {
		return err
	}
	return queueAccess{byName, source}.require(g.Permissions)
}

// guardQueue checks an access to a queue now, and again when the queue is found. found may be nil.
func guardQueue(g ops.Guard, checks *Checks, byName destination.Access, found func(queueAccess)) error {
	p := g.Permissions
	checks.Source = func(source string) error {
		need := queueAccess{byName, source}
		if found != nil {
			found(need)
		}
		return need.require(p)
	}
	return precheckQueue(g, byName)
}

// expectSource keeps a call from any queue whose source is not the one for which it is authorised.
func expectSource(checks *Checks, expected string) {
	checks.Source = func(source string) error {
		if source != expected {
			return Refuse(PreconditionFailed, "the queue is, or was, a subscription to a topic, which this call did not expect")
		}
		return nil
	}
}

// recheckWhenFound checks an access again when the topology has found the queue, after any earlier check of its source.
// A name that is free now may by then be that of a plain topic, which no permission covers.
func recheckWhenFound(g ops.Guard, checks *Checks, need destination.Access) {
	p, earlier := g.Permissions, *checks
	checks.Source = func(source string) error {
		if err := earlier.CheckSource(source); err != nil {
			return err
		}
		return requireAccess(p, need)
	}
}

// sourceOfDeclaration returns the topic of the subscription that a declaration concerns, or "".
func sourceOfDeclaration(g ops.Guard, d *DeclareQueue) (string, error) {
	if source := d.DeclaredSource(); source != "" || !d.Durable || d.Exclusive || d.Name.Name == "" {
		return source, nil
	}
	q, err := findQueue(g.Call, d.Name)
	switch {
	case err == nil:
		return q.Source(), nil
	case RefusalOf(err) != NotFound:
		return "", err
	}
	return sourceOf(g, destination.Name(d.Name))
}

// authorizeDeclareSubscription lets every reader make a declaration that changes nothing. Any other needs what creating
// the subscription needs. If the subscription exists, its first such declaration also needs what deleting it needs.
func authorizeDeclareSubscription(g ops.Guard, d *DeclareQueue, source string) error {
	need := func(op api.Operation) error {
		return queueAccess{objectAccess(op, d.Name, false), source}.require(g.Permissions)
	}
	if err := need(api.OpRead); err != nil || isHarmless(d) && d.DeclaredSource() == "" {
		return err
	}
	if err := need(api.OpCreate); err != nil || isHarmless(d) {
		return err
	}
	if _, err := findQueue(g.Call, d.Name); RefusalOf(err) == NotFound {
		existing, err := sourceOf(g, destination.Name(d.Name))
		if err == nil && existing != "" {
			err = need(api.OpDelete)
		}
		if err != nil {
			return err
		}
	} else if err != nil {
		return err
	}
	return checkDeadLetters(g, objectAccess(api.OpRead, d.Name, true), d)
}

// mayDescribe decides whether a list shows a queue. The monitoring tag shows all but the plain topics of other
// protocols.
func mayDescribe(g ops.Guard, q *Queue) bool {
	monitored := g.HasTag(account.Monitoring) && (!q.Stream || q.Origin == OriginCreated)
	if q.Subscription != "" && !monitored {
		return g.MayDescribeQueue(api.QueueRef{Queue: q.Topic, Subscription: q.Subscription})
	}
	if q.Subscription != "" && g.DeniesTopic(api.OpDescribe, q.Topic) {
		return false
	}
	return hasAccess(g.Permissions, objectAccess(api.OpDescribe, q.Name, monitored))
}
