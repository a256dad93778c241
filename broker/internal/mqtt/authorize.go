package mqtt

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// authorizeConnect admits a caller that may use some topic, and gives its session the means to check each message.
func authorizeConnect(g ops.Guard) error {
	d := device{acls: ops.Permissions{Authority: g.Authority, Who: new(*g.Who)}}
	if err := d.admit(); err != nil {
		return err
	}
	req := g.Arg.(*ConnectRequest)
	req.User = g.Who.Principal.Name
	req.Permissions = d
	req.SuperUser = g.Rules().IsSuperUser(g.Who)
	return nil
}

// authorizePublish does not know the feature level. So it passes a name with NamedPrefix that either kind of ACL
// allows, and the session applies the kind that is in force.
func authorizePublish(g ops.Guard) error {
	topic := g.Arg.(*Traffic).Topic
	if IsNamed(topic) && g.Rules().AllowsFilter(g.Who, api.OpWrite, topic) {
		return nil
	}
	return device{acls: g.Permissions}.Publish(topic)
}

// authorizeListRetained admits a caller that may use some topic, and has the listing check each message.
func authorizeListRetained(g ops.Guard) error {
	d := device{acls: ops.Permissions{Authority: g.Authority, Who: new(*g.Who)}}
	g.Arg.(*RetainedRequest).Permissions = d
	err := d.admit()
	if err != nil {
		g.Refused(*g.Who, api.OpRead, api.ResourceMQTTTopic, g.Tenant().Qualify("*"))
	}
	return err
}

// authorizeDeleteRetained asks for the permission that a client needs to publish to the topic.
func authorizeDeleteRetained(g ops.Guard) error {
	d := device{acls: ops.Permissions{Authority: g.Authority, Who: new(*g.Who)}}
	req := g.Arg.(*DeleteRetainedRequest)
	req.User, req.Permissions = g.Who.Principal.Name, d
	return d.Publish(req.Topic)
}

// device implements Permissions with the ACLs in force.
type device struct {
	acls  ops.Permissions
	named func() bool // nil stands for true
}

func (d device) namesTopics() bool { return d.named == nil || d.named() }

func (d device) Bind(named func() bool) (Permissions, error) {
	d.named = named
	return d, d.admit()
}

// admit refuses a client that may use no topic. Flotilla topics count if NamedPrefix names them. It records no
// refusal.
func (d device) admit() error {
	rules, who := d.acls.Rules(), d.acls.Who
	onTopics := func(op api.Operation) bool { return d.namesTopics() && rules.AllowsSome(who, op, api.ResourceTopic) }
	if rules.AllowsSomeFilter(who) || onTopics(api.OpRead) || onTopics(api.OpWrite) {
		return nil
	}
	return api.Errorf(api.CodeTopicNotAuthorized, "%s may not use any MQTT topic", who.Principal)
}

func (d device) Publish(topic string) error { return d.check(api.OpWrite, topic) }

func (d device) Receive(topic string) bool { return d.may(api.OpRead, topic) }

func (d device) Subscribe(share, filter string) error {
	if share != "" && !d.acls.May(api.OpRead, api.ResourceGroup, d.acls.Tenant().Qualify(share)) {
		return d.refuse(api.OpRead, api.ResourceGroup, share)
	}
	return d.check(api.OpRead, filter)
}

func (d device) Route(key string) bool {
	need := destination.Access{Op: api.OpWrite, Scope: destination.OneTopic,
		Name: destination.Name{VHost: d.acls.Tenant().Qualify(destination.DefaultVHost), Name: key}}
	return need.Granted(d.acls.Rules(), d.acls.Who.Principal, d.acls.Who.Host)
}

// may applies the ACLs of the Flotilla topic to a name with NamedPrefix, and those of MQTT topics to all others.
func (d device) may(op api.Operation, name string) bool {
	if topic, _, named := SplitNamed(name); named && d.namesTopics() {
		return d.acls.May(op, api.ResourceTopic, d.acls.Tenant().Qualify(topic))
	}
	return d.acls.Rules().AllowsFilter(d.acls.Who, op, name)
}

func (d device) check(op api.Operation, name string) error {
	if d.may(op, name) {
		return nil
	}
	if topic, _, named := SplitNamed(name); named && d.namesTopics() {
		return d.refuse(op, api.ResourceTopic, topic)
	}
	return d.refuse(op, api.ResourceMQTTTopic, name)
}

// refuse words its error with the tenant's own names, because it may not pass the tenant interceptor.
func (d device) refuse(op api.Operation, t api.ResourceType, name string) error {
	name = name[:min(len(name), MaxFilter)]
	d.acls.Refused(*d.acls.Who, op, t, d.acls.Tenant().Qualify(name))
	code, action := ops.Wording(op, t)
	return api.Errorf(code, "user %s may not %s %q", tenancy.Local(d.acls.Who.Principal.Name), action, name)
}
