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
	return g.require(g.Caller(), access{op: op, name: n, implied: implied})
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
	return g.deadLetters(access{op: api.OpRead, name: n, implied: own}, d.Arguments)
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
	return g.forwards(access{op: api.OpRead, name: d.Name}, d.Arguments["alternate-exchange"], nil)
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
