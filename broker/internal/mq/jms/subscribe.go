package jms

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
)

// The limits on the consumers of a connection.
const (
	consumersMax     = 10_000
	selectorBytesMax = 2 << 20 // of all together
)

// Subscription describes a consumer.
type Subscription struct {
	Destination Destination
	Selector    string
	// Name identifies a Durable or Shared subscription to a topic. It is scoped by the client ID unless it is Global.
	Name                    string
	Durable, Shared, Global bool
	// NoLocal skips what this connection sends, and what another with its client ID sends to a topic.
	NoLocal bool
	// Browse lists a queue's messages without consuming them.
	Browse bool
	// Exclusive gives all messages of a queue to its oldest such consumer.
	Exclusive bool
	Priority  int32
	// Prefetch limits the unsettled deliveries. 0 selects the broker's limit.
	Prefetch int
	// Pull says that deliveries also need credit from Consumer.Allow.
	Pull bool
	// AutoAck acknowledges each message after Handler.Deliver.
	AutoAck bool
	Options QueueOptions
	// Stream is nil unless the client can read a stream.
	Stream *mq.StreamOptions
}

// private reports whether a subscription has a queue that ends with its consumer.
func (s Subscription) private() bool {
	exchange, _ := s.Destination.route()
	return exchange != "" && !s.Durable && !s.Shared
}

// Subscribe creates a consumer, and its destination if that is missing. Deliveries begin with Consumer.Start.
func (c *Conn) Subscribe(s Subscription, h Handler) (*Consumer, error) {
	s.Selector = selector.Trim(s.Selector)
	parts, err := s.Destination.parts()
	if err != nil {
		return nil, err
	}
	k := &Consumer{Subscription: s, conn: c, handler: h}
	if c.hasLiteralTopic(s) {
		parts = []Destination{s.Destination}
	}
	if len(parts) == 1 && !parts[0].pattern() {
		k.Destination = parts[0]
		err = c.open(k)
	} else if err = c.checkSubscription(k); err == nil {
		c.add(k)
		err = k.joinAll(parts)
	}
	if err != nil {
		return nil, cmp.Or(err, k.Close())
	}
	return k, nil
}

// open starts a consumer of one destination.
func (c *Conn) open(k *Consumer) error {
	s := k.Subscription
	err := c.checkSubscription(k)
	if err == nil {
		err = cmp.Or(s.Destination.check(), s.Options.check(s.Destination), c.checkOwn(s.Destination))
	}
	if err != nil {
		return err
	}
	c.forgetSettlers()
	switch exchange, key := s.Destination.route(); {
	case s.Destination.advisory():
		k.browser = &browser{consumer: k, ended: true}
	case exchange == "":
		k.queue, k.Durable, k.Shared = key, false, false
		err = k.joinQueue()
	case s.needsStream():
		err = Errorf(InvalidDestination, "only streams can be read from an offset")
	case s.Browse:
		err = Errorf(InvalidDestination, "only queues can be browsed")
	case s.private():
		err = k.joinPrivate()
	default:
		err = k.joinNamed()
	}
	if err == nil {
		c.add(k)
	}
	return err
}

func (c *Conn) add(k *Consumer) {
	c.consumers[k] = struct{}{}
	c.selectorBytes += k.selectorBytes()
	c.moreTopics += len(k.moreTopics)
}

// selectorBytes counts the selector once for each binding.
func (k *Consumer) selectorBytes() int { return len(k.Selector) * (1 + len(k.moreTopics)) }

func (c *Conn) checkSubscription(k *Consumer) error {
	if c.broker == nil {
		return errNotOpen
	}
	if len(c.consumers)+c.moreTopics+len(k.moreTopics) >= consumersMax {
		return Errorf(LimitExceeded, "a connection may have %d consumers", consumersMax)
	}
	if c.selectorBytes+k.selectorBytes() > selectorBytesMax {
		return Errorf(LimitExceeded, "the selectors of a connection may have %d bytes in all", selectorBytesMax)
	}
	parsed, err := selector.Parse(k.Selector)
	if err != nil {
		return Errorf(InvalidSelector, "%v", err)
	}
	return mq.RequireSyntax(parsed, c.server.level) // before a durable subscription is replaced
}

// joinQueue tries again if the queue is deleted meanwhile, as when the last consumer of an auto-delete queue leaves.
func (k *Consumer) joinQueue() error {
	c := k.conn
	if k.Options.Arguments[mq.SourceArgument] != nil {
		if err := c.declareSubscription(k.queue, k.Options); err != nil {
			return err
		}
	}
	if !strings.HasPrefix(k.queue, "amq.") { // a refused consumer must create nothing
		if err := c.require(onQueue(api.OpRead, k.queue)); err != nil {
			return err
		}
	}
	for tries := 3; ; tries-- {
		err := k.tryQueue()
		if mq.RefusalOf(err) != mq.NotFound || tries == 0 || k.matched {
			return err
		}
	}
}

func (k *Consumer) tryQueue() error {
	c := k.conn
	if err := k.prepareQueue(); err != nil {
		return err
	}
	k.idBase = digest(k.queue)
	if q, err := c.find(k.queue); err == nil {
		if k.idBase = hex.EncodeToString(q.ID[:]); q.Arguments[mq.DropTransientArgument] == true {
			if err := c.prepareDeadLetters(); err != nil { // it may have been deleted
				return err
			}
		}
	}
	if err := c.feed(k.queue); err != nil {
		return err
	}
	if k.Browse {
		return k.openBrowser()
	}
	return k.consume(nil, k.queueSelector())
}

// queueSelector adds NoLocal to the selector. The origin is NULL on a broker that does not know its identifier.
func (k *Consumer) queueSelector() string {
	if !k.NoLocal {
		return k.Selector
	}
	return selector.And(k.Selector,
		fmt.Sprintf("%[1]s IS NULL OR %[1]s NOT IN ('%s', '%s')", mq.OriginIdentifier, k.conn.unique, k.conn.origin))
}

// prepareQueue creates no queue for a wildcard, and no ordinary queue for a consumer that needs a stream.
func (k *Consumer) prepareQueue() error {
	if k.matched || k.needsStream() && !k.Options.stream() {
		return nil
	}
	return k.conn.prepare(k.Destination, k.Options)
}

func (s Subscription) needsStream() bool { return s.Stream != nil && s.Stream.Required }

func (k *Consumer) joinPrivate() error {
	c := k.conn
	var need *mq.Permission
	switch k.Destination.Kind {
	case Topic:
		need = onTopic(api.OpRead, k.Destination.Name)
	case TempTopic:
		need = unchecked()
	case Exchange:
		need = readingExchange(k.Destination.route())
	}
	arguments := subscriptionArguments()
	k.Options.applyTo(arguments)
	status, err := c.declare(need,
		mq.QueueDefinition{Name: inVHost(""), Exclusive: true, AutoDelete: true, Arguments: arguments})
	if err != nil {
		return err
	}
	if err = k.attach(need, status.Queue); err != nil {
		_ = c.deleteUnused(unchecked(), k.queue, "") // at the latest, it ends with the connection
	}
	return err
}

// attach binds the queue of a subscription, and consumes from it.
func (k *Consumer) attach(need *mq.Permission, q mq.Queue) error {
	k.queue, k.idBase = q.Name.Name, hex.EncodeToString(q.ID[:])
	if err := k.conn.bind(need, k.binding()); err != nil {
		return err
	}
	for _, topic := range k.moreTopics {
		b := k.binding()
		b.Key = mq.BindingKey(topic.Name)
		if err := k.conn.bind(onTopic(api.OpRead, topic.Name), b); err != nil {
			return err
		}
	}
	return k.consume(need, "")
}

func (k *Consumer) binding() mq.Binding {
	b := mq.Binding{Destination: k.queue, Arguments: mq.Table{}}
	if b.Source, b.Key = k.Destination.route(); k.Destination.Kind == Topic {
		b.Key = mq.BindingKey(b.Key)
	}
	if k.Selector != "" {
		b.Arguments[mq.SelectorArgument] = k.Selector
	}
	if k.NoLocal {
		b.Arguments[mq.NoLocalArgument] = k.conn.origin
	}
	return b
}

func (k *Consumer) consume(need *mq.Permission, filter string) (err error) {
	c := k.conn
	c.serial++
	info := mq.ConsumerInfo{
		Owner: c.owner, Tag: "jms-" + strconv.FormatUint(c.serial, 10), Priority: k.Priority, Sole: k.Exclusive,
		Prefetch: max(k.Prefetch, 0), NoAck: k.AutoAck, Exclusive: k.Durable && !k.Shared, Selector: filter, Pull: k.Pull,
	}
	req := mq.Consume{Queue: inVHost(k.queue), ConsumerInfo: info, Receiver: receiver{k}, Stream: k.Stream, Managed: need,
		Reserve: c.socket.OutputReserver()}
	for _, topic := range k.moreTopics {
		req.AlsoManaged = append(req.AlsoManaged, *onTopic(api.OpRead, topic.Name))
	}
	k.source, err = invoke(c.ctx, c, mq.OpConsume, mq.Consuming.Consume, req)
	return err
}
