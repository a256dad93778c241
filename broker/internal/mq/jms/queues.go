package jms

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// DeadLetterQueue gets the rejected and expired persistent messages of the durable queues that this package creates.
const DeadLetterQueue = mq.JMSDeadLetterQueue

func inVHost(name string) mq.Name { return mq.Name{VHost: mq.DefaultVHost, Name: name} }

func queueArguments() mq.Table { return mq.Table{"x-max-priority": int64(MaxPriority)} }

func durableQueue(name string) mq.QueueDefinition {
	if name == DeadLetterQueue {
		return mq.JMSDeadLetters(mq.DefaultVHost)
	}
	arguments := queueArguments()
	arguments[deadLetterExchange], arguments[deadLetterKey] = "", DeadLetterQueue
	arguments[mq.DropTransientArgument] = true
	return mq.QueueDefinition{Name: inVHost(name), Durable: true, Arguments: arguments}
}

// A call with a nil *mq.Permission needs the ACLs of the objects that it names.

// unchecked is for calls that need no ACL.
func unchecked() *mq.Permission { return &mq.Permission{} }

// onTopic is for calls that need a permission on the topics that match a pattern.
func onTopic(op api.Operation, pattern string) *mq.Permission {
	return &mq.Permission{Operation: op, Name: mq.BindingKey(pattern), Topic: true}
}

// onQueue is for the first check of a queue that the client has named.
func onQueue(op api.Operation, name string) *mq.Permission {
	return &mq.Permission{Operation: op, Name: name, Queue: true}
}

// readingExchange is for calls that need the permission to bind a queue to an exchange.
func readingExchange(exchange, key string) *mq.Permission {
	if exchange == mq.TopicExchange {
		return &mq.Permission{Operation: api.OpRead, Name: key, Topic: true}
	}
	return &mq.Permission{Operation: api.OpRead, Name: exchange, BindingKey: &key}
}

// find looks at this broker's copy of the declared queues. It checks no ACL.
func (c *Conn) find(name string) (*mq.Queue, error) { return c.findIn(unchecked(), name) }

func (c *Conn) findIn(need *mq.Permission, name string) (*mq.Queue, error) {
	return invoke(c.ctx, c, mq.OpFindQueue, mq.Finder.FindQueue, mq.FindQueue{Name: inVHost(name), Managed: need})
}

func (c *Conn) declare(need *mq.Permission, d mq.QueueDefinition) (mq.QueueStatus, error) {
	return invoke(c.ctx, c, mq.OpDeclareQueue, mq.Topology.DeclareQueue,
		mq.DeclareQueue{QueueDefinition: d, Owner: c.owner, Managed: need})
}

// inspect asks a queue's home. It also finds the queues of other protocols.
func (c *Conn) inspect(need *mq.Permission, name string) (mq.QueueStatus, error) {
	return invoke(c.ctx, c, mq.OpDeclareQueue, mq.Topology.DeclareQueue, mq.DeclareQueue{
		QueueDefinition: mq.QueueDefinition{Name: inVHost(name)}, Passive: true, Owner: c.owner, Managed: need})
}

func (c *Conn) exists(name string) (bool, error) {
	_, err := c.find(name)
	if mq.RefusalOf(err) == mq.NotFound {
		_, err = c.inspect(unchecked(), name)
	}
	if refusal := mq.RefusalOf(err); refusal == mq.NotFound || refusal == mq.Locked {
		return refusal == mq.Locked, nil
	}
	return err == nil, err
}

func (c *Conn) bind(need *mq.Permission, b mq.Binding) error {
	b.VHost = mq.DefaultVHost
	_, err := invoke(c.ctx, c, mq.OpAlterBinding, mq.Topology.AlterBinding,
		mq.AlterBinding{Binding: b, Owner: c.owner, Managed: need})
	return err
}

func (c *Conn) deleteUnused(need *mq.Permission, name, title string) error {
	_, err := invoke(c.ctx, c, mq.OpDeleteQueue, mq.Topology.DeleteQueue,
		mq.DeleteQueue{Name: inVHost(name), IfUnused: true, Owner: c.owner, Managed: need})
	if mq.IsInUse(err) {
		return Errorf(InUse, "%s has a consumer", title)
	}
	return err
}

// require checks a permission.
func (c *Conn) require(need *mq.Permission) error {
	if _, err := c.findIn(need, ""); mq.RefusalOf(err) != mq.NotFound {
		return err
	}
	return nil
}

// Prepare creates a queue if it is missing, or checks that a temporary destination exists.
func (c *Conn) Prepare(d Destination) error {
	parts, err := d.parts()
	for i := 0; i < len(parts) && err == nil; i++ {
		err = c.prepare(parts[i], QueueOptions{})
	}
	return err
}

func (c *Conn) prepare(d Destination, o QueueOptions) error {
	exchange, name := d.route()
	if err := d.check(); err != nil || exchange != "" && d.Kind != TempTopic {
		return err
	}
	if !strings.HasPrefix(name, "amq.") { // generated names are no secret to a client that knows them
		if err := c.require(onQueue(api.OpDescribe, name)); err != nil {
			return err
		}
	}
	if d.Kind == Queue && o.volatile() && c.isPlainTopic(name) {
		return c.createQueue(name, o)
	}
	switch exists, err := c.exists(name); {
	case exists || err != nil:
		return err
	case d.Kind != Queue || strings.HasPrefix(name, "amq.") || strings.HasPrefix(name, mq.SubscriptionPrefix),
		name == mq.SchedulerQueue:
		return d.missing()
	}
	return c.createQueue(name, o)
}

// isPlainTopic reports whether a name is that of a stream that nobody has declared. A volatile queue may take it.
func (c *Conn) isPlainTopic(name string) bool {
	if _, err := c.find(name); mq.RefusalOf(err) != mq.NotFound {
		return false
	}
	status, err := c.inspect(unchecked(), name)
	return err == nil && status.Stream
}

func (c *Conn) createQueue(name string, o QueueOptions) error {
	if err := o.check(Destination{Kind: Queue, Name: name}); err != nil {
		return err
	}
	need := &mq.Permission{Operation: api.OpCreate, Name: name}
	if err := c.require(need); err != nil {
		return err
	}
	if name == DeadLetterQueue { // all queues depend on it
		return c.prepareDeadLetters()
	}
	definition := o.definition(name)
	if definition.Arguments[mq.DropTransientArgument] == true {
		if err := c.prepareDeadLetters(); err != nil {
			return err
		}
	}
	if err := c.ensure(need, definition); err != nil {
		return err
	}
	if err := c.feed(name); CodeOf(err) != Forbidden { // the first consumer has the permission
		return err
	}
	return nil
}

// feed binds the queue of a virtual topic to that topic. It leaves other queues alone.
func (c *Conn) feed(queue string) error {
	topic, ok := mq.VirtualTopic(queue)
	if !ok {
		return nil
	}
	return c.bind(onTopic(api.OpRead, topic),
		mq.Binding{Source: mq.TopicExchange, Key: mq.BindingKey(topic), Destination: queue})
}

// declareSubscription declares a queue that is a subscription to a topic. Its dead letters go only where the client
// says, because the readers of DeadLetterQueue may not be allowed to read that topic.
func (c *Conn) declareSubscription(name string, o QueueOptions) error {
	_, err := c.declare(nil, mq.QueueDefinition{Name: inVHost(name), Durable: true, Exclusive: o.Exclusive,
		AutoDelete: o.AutoDelete, Arguments: o.Arguments})
	return err
}

// ensure declares a queue. It also accepts a queue that another client has just declared with other arguments.
func (c *Conn) ensure(need *mq.Permission, d mq.QueueDefinition) error {
	_, err := c.declare(need, d)
	if mq.RefusalOf(err) == mq.PreconditionFailed {
		if exists, _ := c.exists(d.Name.Name); exists {
			return nil
		}
	}
	return err
}

// prepareDeadLetters creates DeadLetterQueue. Dead letters would be dropped without it.
func (c *Conn) prepareDeadLetters() error {
	if exists, err := c.exists(DeadLetterQueue); exists || err != nil {
		return err
	}
	return c.ensure(unchecked(), durableQueue(DeadLetterQueue))
}
