package explain

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
)

// The tasks are requests in the terms of a protocol.
const (
	AMQPConsume   = "amqp-consume"   // from the queue Request.Name
	AMQPPublish   = "amqp-publish"   // to the exchange Request.Name, which is empty for the default exchange
	MQTTPublish   = "mqtt-publish"   // to the topic Request.Name
	MQTTSubscribe = "mqtt-subscribe" // to the filter Request.Name
	RabbitMQAdmin = "rabbitmq-admin" // manage users and virtual hosts through RabbitMQ's management API
)

// Tasks are all of them.
var Tasks = []string{AMQPConsume, AMQPPublish, MQTTPublish, MQTTSubscribe, RabbitMQAdmin}

var errNoName = api.Errorf(api.CodeInvalidRequest, "a name is required")

func (s *subject) checksOf(ctx context.Context, b api.Broker, req Request) ([]Check, error) {
	if !slices.Contains(Tasks, req.Operation) {
		return s.operation(req)
	}
	object := mq.Name{VHost: s.tenant.Qualify(cmp.Or(req.VHost, mq.DefaultVHost)), Name: req.Name}
	switch {
	case req.Operation == RabbitMQAdmin:
		return []Check{s.administration()}, nil
	case req.Operation == AMQPPublish:
		return append(s.connection(object.VHost), s.access(mq.AccessToPublish(object, req.RoutingKey))), nil
	case req.Name == "":
		return nil, errNoName
	case req.Operation == AMQPConsume:
		return s.consumption(ctx, b, object)
	case req.Operation == MQTTPublish:
		return []Check{s.mqttTopic(api.OpWrite, req.Name)}, nil
	}
	share, rest := filter.SplitShared(req.Name)
	checks := []Check{s.mqttTopic(api.OpRead, rest)}
	if share != "" {
		checks = append(checks, s.resource(api.OpRead, api.ResourceGroup, s.tenant.Qualify(share)))
	}
	return checks, nil
}

func (s *subject) operation(req Request) ([]Check, error) {
	op, err := ParseOperation(req.Operation)
	if err != nil {
		return nil, err
	}
	t, err := ParseResource(req.Resource)
	switch {
	case err != nil:
		return nil, err
	case op == api.OpAll:
		return nil, api.Errorf(api.CodeInvalidRequest, "no request needs the operation all: name a single operation")
	case t == api.ResourceCluster:
		return []Check{s.resource(op, t, api.ClusterName)}, nil
	case req.Name == "":
		return nil, errNoName
	case t == api.ResourceMQTTTopic:
		return []Check{s.mqttTopic(op, req.Name)}, nil
	}
	return []Check{s.resource(op, t, s.tenant.Qualify(req.Name))}, nil
}

func (s *subject) mqttTopic(op api.Operation, name string) Check {
	if topic, _, named := mqtt.SplitNamed(name); named {
		return s.resource(op, api.ResourceTopic, s.tenant.Qualify(topic))
	}
	return s.check(op, api.ResourceMQTTTopic, name, func() bool { return s.rules.AllowsFilter(&s.who, op, name) })
}

// connection returns a check only if the user may not connect to a virtual host. Any ACL there changes that, so it
// suggests none of its own.
func (s *subject) connection(vhost string) []Check {
	if s.rules == nil || s.rules.MayConnect(&s.who, vhost) {
		return nil
	}
	c := newCheck(api.OpDescribe, api.ResourceTopic, mq.Name{VHost: vhost}.Topic()+"*")
	c.Reason = NoMatch
	c.Text = "The user may not connect to the virtual host, because it has no RabbitMQ permission and no ACL there."
	return []Check{c}
}

func (s *subject) consumption(ctx context.Context, b api.Broker, queue mq.Name) ([]Check, error) {
	source, err := s.sourceOf(ctx, b, queue)
	if err != nil {
		return nil, err
	}
	byName, further := mq.AccessToConsume(queue, source)
	checks := append(s.connection(queue.VHost), s.access(byName))
	for _, p := range further {
		c := s.resource(p.Operation, p.Type, p.Name)
		if p.Type == api.ResourceTopic && !s.caller.MayKnowSource(queue.Topic(), source) {
			c.Name, c.ACLs, c.Suggestion = hiddenName, nil, nil
		}
		checks = append(checks, c)
	}
	return checks, nil
}

// hiddenName stands for a topic that the caller may not know. It is not a valid topic name.
const hiddenName = "(hidden)"

// sourceOf returns the topic of the subscription that has a queue's name, or "". Like a consumer's request, it looks
// only if the user has access to the name, or may know of the subscription.
func (s *subject) sourceOf(ctx context.Context, b api.Broker, queue mq.Name) (string, error) {
	if s.rules == nil {
		return "", nil
	}
	byName, _ := mq.AccessToConsume(queue, "")
	if !s.granted(byName) && !s.rules.Allows(&s.who, api.OpDescribe, api.ResourceGroup, queue.Topic()) {
		return "", nil
	}
	d, err := b.DescribeSubscription(ctx, queue.Topic())
	switch {
	case err != nil && api.CodeOf(err) != api.CodeUnknownGroup:
		return "", err
	case err == nil && d.IsQueue():
		return d.Topic, nil
	}
	return "", nil
}

func (s *subject) administration() Check {
	c := s.resource(api.OpAlter, api.ResourceCluster, api.ClusterName)
	switch {
	case c.Allowed:
	case s.permissions().HasTag(account.Administrator):
		c.Allowed, c.Suggestion = true, nil
		c.because(Tag)
	case s.rules.Account(s.who.Principal).Has(account.Administrator):
		c.Text += " The user's tag administrator has no effect, because an ACL denies the user something."
	}
	return c
}
