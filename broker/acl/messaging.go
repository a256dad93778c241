package acl

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// messaging checks the operations of package mq, and reports whether the call is one. A queue or an exchange has the
// ACLs of the topic with its name. docs/operating/security.md has the table.
func (g guard) messaging() (handled bool, err error) {
	if handled, err := g.managed(); handled {
		return true, err
	}
	switch a := g.Arg.(type) {
	case *mq.Publish:
		err = g.publishes(a)
	case *mq.Consume:
		err = g.consumes(a)
	case *mq.GetMessage:
		err = g.queue(g.Op.Permission, a.Queue, a.Owner)
	case *mq.Browse:
		err = g.queue(g.Op.Permission, a.Queue, a.Owner)
	case *mq.PurgeReady:
		err = g.queue(g.Op.Permission, a.Queue, a.Owner)
	case *mq.DeleteQueue:
		err = g.queue(g.Op.Permission, a.Name, a.Owner)
	case *mq.DeleteExchange:
		err = g.topic(g.Op.Permission, a.Name.Topic())
	case *mq.DeclareQueue:
		err = g.declaresQueue(a)
	case *mq.DeclareExchange:
		err = g.declaresExchange(a)
	case *mq.AlterBinding:
		err = g.binds(a)
	case *mq.CloseConnection:
		return !g.may(api.OpAlter, api.ResourceCluster, api.ClusterName) && g.ownsConnection(a.Owner), nil
	default:
		return false, nil
	}
	return true, err
}

// generated reports whether only the broker can give a queue this name. Such names cannot be guessed.
func generated(name string) bool {
	return strings.HasPrefix(name, mq.GeneratedPrefix) || strings.HasPrefix(name, mq.ReplyTo+".") || name == mq.ReplyTo
}

// named checks a permission on a queue. With implied, no ACL is needed, but one that denies still applies.
func (g guard) named(op api.Operation, n mq.Name, implied bool) error {
	if topic := n.Topic(); !g.rules().permits(g.Caller(), op, topic, implied) {
		return g.refuse(op, api.ResourceTopic, topic)
	}
	return nil
}

// owns reports whether a queue has a generated name and is exclusive to a connection. Such a queue that is gone
// cannot come back, so the call may go on to find that out.
func (g guard) owns(n mq.Name, owner mq.Owner) (bool, error) {
	if !generated(n.Name) || owner == (mq.Owner{}) {
		return false, nil
	}
	q, err := ops.Invoke(g.Context, g.Rest(), ops.FindQueue, mq.Finder.FindQueue, n)
	if mq.RefusalOf(err) == mq.NotFound {
		return true, nil
	}
	return err == nil && q.Exclusive && q.Owner == owner, err
}

func (g guard) queue(op api.Operation, n mq.Name, owner mq.Owner) error {
	own, err := g.owns(n, owner)
	if err != nil {
		return err
	}
	return g.named(op, n, own)
}

// sendsTo checks a routing key of the default exchange.
func (g guard) sendsTo(vhost, queue string) error {
	return g.named(api.OpWrite, mq.Name{VHost: vhost, Name: queue}, generated(queue))
}

func (g guard) publishes(p *mq.Publish) error {
	if p.Message.Exchange != "" {
		return g.publishesTo(p)
	}
	return eachKey(p.Message, func(key string) error { return g.sendsTo(p.VHost, key) })
}

// declares accepts the permission to create topics on the cluster, as CreateTopic does, unless an ACL denies the name.
func (g guard) declares(n mq.Name, passive, implied bool) error {
	if !passive {
		return g.named(api.OpCreate, n, implied || g.may(api.OpCreate, api.ResourceCluster, api.ClusterName))
	}
	return g.named(api.OpDescribe, n, implied || g.may(api.OpCreate, api.ResourceTopic, n.Topic()))
}

func (g guard) declaresQueue(d *mq.DeclareQueue) error {
	n := d.Name
	if d.Passive || strings.HasPrefix(n.Name, mq.ReplyTo+".") { // declaring a reply address only checks it
		return g.declares(n, true, generated(n.Name))
	}
	if n.Name == "" {
		n.Name = mq.GeneratedPrefix
	}
	own := d.Exclusive && generated(n.Name)
	if err := g.declares(n, false, own); err != nil {
		return err
	}
	if err := g.takesOver(d); err != nil {
		return err
	}
	return g.forwards(n, own, d.Arguments["x-dead-letter-exchange"], d.Arguments["x-dead-letter-routing-key"])
}

// takesOver checks the first declaration of a queue that another protocol created. Arguments such as x-expires would
// delete its messages.
func (g guard) takesOver(d *mq.DeclareQueue) error {
	topic, harmless := d.Name.Topic(), !d.AutoDelete
	for key := range d.Arguments {
		harmless = harmless && key == "x-queue-type"
	}
	if harmless || !d.Durable || g.may(api.OpDelete, api.ResourceTopic, topic) {
		return nil
	}
	_, err := ops.Invoke(g.Context, g.Rest(), ops.FindQueue, mq.Finder.FindQueue, d.Name)
	if mq.RefusalOf(err) != mq.NotFound {
		return err
	}
	if _, err = g.Rest().DescribeTopic(g.Context, topic); err == nil {
		return g.refuse(api.OpDelete, api.ResourceTopic, topic)
	} else if api.CodeOf(err) != api.CodeUnknownTopicOrPartition {
		return err
	}
	return nil
}

func (g guard) declaresExchange(d *mq.DeclareExchange) error {
	if err := g.declares(d.Name, d.Passive, false); err != nil || d.Passive {
		return err
	}
	return g.forwards(d.Name, false, d.Arguments["alternate-exchange"], nil)
}

// forwards checks a dead-letter or alternate exchange, to which the broker will publish what arrives at from.
func (g guard) forwards(from mq.Name, own bool, exchange, key any) error {
	if exchange == nil {
		return nil
	}
	if err := g.named(api.OpRead, from, own); err != nil {
		return err
	}
	to := mq.Name{VHost: from.VHost, Name: string(mq.Text(exchange))}
	switch {
	case to.Name != "":
		return g.topic(api.OpWrite, to.Topic())
	case key != nil:
		return g.sendsTo(to.VHost, string(mq.Text(key)))
	case !g.rules().permitsAll(g.Caller(), api.OpWrite, to.Topic(), false): // a message's own key can name any queue
		return g.refuse(api.OpWrite, api.ResourceTopic, to.Topic()+all)
	}
	return nil
}

func (g guard) binds(b *mq.AlterBinding) error {
	if err := g.topic(api.OpRead, mq.Name{VHost: b.VHost, Name: b.Source}.Topic()); err != nil {
		return err
	}
	to := mq.Name{VHost: b.VHost, Name: b.Destination}
	if b.ToExchange {
		return g.topic(api.OpWrite, to.Topic())
	}
	return g.queue(api.OpWrite, to, b.Owner)
}

func (g guard) ownsConnection(owner mq.Owner) bool {
	list, _ := ops.Invoke(g.Context, g.Rest(), ops.ListConnections, mq.Topology.ListConnections, mq.Scope{})
	return slices.ContainsFunc(list,
		func(c mq.ConnectionInfo) bool { return c.Owner == owner && c.User == g.Caller().Principal.Name })
}

func (g guard) filterConnections(list *[]mq.ConnectionInfo) {
	if !g.may(api.OpDescribe, api.ResourceCluster, api.ClusterName) {
		*list = slices.DeleteFunc(*list, func(c mq.ConnectionInfo) bool { return c.User != g.Caller().Principal.Name })
	}
}

// filterTopology shows a virtual host to those who see something in it, and a binding to those who see both its ends.
func (g guard) filterTopology(d *mq.Definitions) {
	used := map[string]bool{g.tenant().Qualify(mq.DefaultVHost): true}
	hidden := func(vhost, name string) bool {
		visible := g.may(api.OpDescribe, api.ResourceTopic, mq.Name{VHost: vhost, Name: name}.Topic())
		used[vhost] = used[vhost] || visible
		return !visible
	}
	d.Queues = slices.DeleteFunc(d.Queues, func(q mq.Queue) bool { return hidden(q.Name.VHost, q.Name.Name) })
	d.Exchanges = slices.DeleteFunc(d.Exchanges, func(e mq.Exchange) bool { return hidden(e.Name.VHost, e.Name.Name) })
	d.Bindings = slices.DeleteFunc(d.Bindings,
		func(b mq.Binding) bool { return hidden(b.VHost, b.Source) || hidden(b.VHost, b.Destination) })
	if !g.may(api.OpDescribe, api.ResourceCluster, api.ClusterName) {
		d.VHosts = slices.DeleteFunc(d.VHosts, func(v mq.VHost) bool { return !used[v.Name] })
		d.Policies = nil
	}
}
