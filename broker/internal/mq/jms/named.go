package jms

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
)

// A durable or shared subscription is a queue whose arguments describe it. Its name is a stored format:
//
//	jms.subscription.CLIENT.NAME.HASH
//
// CLIENT and NAME are shortened for operators. HASH tells subscriptions apart.
const (
	topicArgument    = "x-jms-topic"
	selectorArgument = "x-jms-selector"
	noLocalArgument  = "x-jms-no-local"
	sharedArgument   = "x-jms-shared"
	userArgument     = "x-jms-user" // the creator, if it was authenticated
)

// anonymousExpiry is how long a durable subscription under Hello.DefaultID outlasts its consumer. A client without a
// client ID leaves one behind with each connection.
const anonymousExpiry = time.Hour

func subscriptionQueue(clientID string, s Subscription) string {
	if s.Global {
		clientID = ""
	}
	readable := func(name string) string {
		const most = 64
		return strings.Map(func(r rune) rune {
			if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
				return r
			}
			return '-'
		}, cmp.Or(name[:min(len(name), most)], "-"))
	}
	return mq.SubscriptionPrefix + readable(clientID) + "." + readable(s.Name) + "." +
		digest(clientID, s.Name, strconv.FormatBool(s.Durable))
}

// describedBy returns s with what a queue's arguments say.
func (s Subscription) describedBy(arguments mq.Table) Subscription {
	topic, _ := arguments[topicArgument].(string)
	s.Destination = Destination{Kind: Topic, Name: topic}
	s.Selector, _ = arguments[selectorArgument].(string)
	s.NoLocal, s.Shared = arguments[noLocalArgument] == true, arguments[sharedArgument] == true
	return s
}

// matches reports whether a queue's arguments describe s. It ignores the prefix of STOMP's selectors, so that a client
// keeps its messages when it changes protocols.
func (s Subscription) matches(arguments mq.Table) bool {
	stored := s.describedBy(arguments)
	stored.Selector = strings.TrimSpace(strings.TrimPrefix(stored.Selector, selector.ConvertStrings))
	s.Selector = strings.TrimSpace(strings.TrimPrefix(s.Selector, selector.ConvertStrings))
	return stored.Destination == s.Destination && stored.Selector == s.Selector && stored.NoLocal == s.NoLocal &&
		stored.Shared == s.Shared
}

func (s Subscription) definition(queue string) mq.QueueDefinition {
	d := mq.QueueDefinition{Name: inVHost(queue), AutoDelete: true, Arguments: subscriptionArguments()}
	if s.Durable {
		d = durableQueue(queue)
	}
	s.Options.applyTo(d.Arguments)
	maps.Copy(d.Arguments, mq.Table{
		topicArgument: s.Destination.Name, selectorArgument: s.Selector,
		noLocalArgument: s.NoLocal, sharedArgument: s.Shared,
	})
	return d
}

// joinNamed declares the queue and then binds it. After a crash in between, the next consumer binds it.
func (k *Consumer) joinNamed() error {
	c := k.conn
	switch {
	case k.Destination.Kind != Topic:
		return Errorf(InvalidDestination, "%s cannot have a durable or shared subscription", k.Destination)
	case k.Name == "" || len(k.Name) > mq.MaxName:
		return Errorf(Invalid, "a subscription name must have 1 to %d bytes", mq.MaxName)
	case !k.Shared && !k.Global && c.scope == "":
		return Errorf(InvalidClientID, "a durable subscription needs a client ID")
	case k.NoLocal && (k.Global || c.scope == ""):
		return Errorf(Invalid, "a named subscription with noLocal needs a client ID")
	}
	read := onTopic(api.OpRead, k.Destination.Name)
	for tries := 3; ; tries-- {
		q, err := c.prepareNamed(read, k.Subscription)
		if err == nil {
			k.Selector = k.describedBy(q.Arguments).Selector
			err = k.attach(read, q)
		}
		switch refusal := mq.RefusalOf(err); {
		case refusal == mq.AccessRefused:
			return Errorf(InUse, "the durable subscription %q has a consumer", k.Name)
		case refusal != mq.NotFound || tries == 0: // the last consumer of a shared subscription may just have left
			return err
		}
	}
}

// hasLiteralTopic reports whether s resumes a subscription to one topic with a comma in its name. Brokers of feature
// level 9 create these for AMQP 1.0 clients.
func (c *Conn) hasLiteralTopic(s Subscription) bool {
	if c.broker == nil || s.Name == "" || !s.Destination.composite() {
		return false
	}
	q, err := c.find(subscriptionQueue(c.scope, s))
	return err == nil && s.describedBy(q.Arguments).Destination == s.Destination
}

// prepareNamed returns the queue of a subscription. It replaces one with another topic or selector, as JMS demands.
func (c *Conn) prepareNamed(read *mq.Permission, s Subscription) (none mq.Queue, _ error) {
	name := subscriptionQueue(c.scope, s)
	q, err := c.findIn(read, name)
	switch {
	case err == nil && s.matches(q.Arguments):
		return *q, c.checkJoin(s, q)
	case err == nil && s.describedBy(q.Arguments).Shared != s.Shared:
		return none, Errorf(InUse, "a shared and an unshared subscription cannot both have the name %q", s.Name)
	case err != nil && mq.RefusalOf(err) != mq.NotFound:
		return none, err
	}
	if s.Durable {
		if err := c.require(onTopic(api.OpCreate, s.Destination.Name)); err != nil {
			return none, err
		}
		if err := c.prepareDeadLetters(); err != nil {
			return none, err
		}
	}
	if q != nil {
		if err := c.deleteNamed(s, q); err != nil {
			return none, err
		}
	}
	definition := s.definition(name)
	if c.scope != c.clientID && !s.Global && definition.Arguments["x-expires"] == nil {
		definition.Arguments["x-expires"] = anonymousExpiry.Milliseconds()
	}
	if c.authenticated {
		definition.Arguments[userArgument] = c.user
	}
	status, err := c.declare(read, definition)
	if err != nil {
		return none, err
	}
	if !s.matches(status.Arguments) {
		return none, Errorf(InUse, "another client has just created the subscription %q differently", s.Name)
	}
	return status.Queue, c.checkJoin(s, &status.Queue)
}

// checkJoin lets all readers of a topic join a shared subscription that has no client ID.
func (c *Conn) checkJoin(s Subscription, q *mq.Queue) error {
	if s.Shared && (s.Global || c.scope == "") {
		return nil
	}
	return c.checkCreator(s, q)
}

// checkCreator refuses another user's subscription, unless the client has the permission to delete on its topic.
func (c *Conn) checkCreator(s Subscription, q *mq.Queue) error {
	if creator, ok := q.Arguments[userArgument]; !ok || c.authenticated && creator == c.user {
		return nil
	}
	err := c.require(onTopic(api.OpDelete, s.describedBy(q.Arguments).Destination.Name))
	if CodeOf(err) == Forbidden {
		return Errorf(Forbidden, "the subscription %q belongs to another user: %v", s.Name, err)
	}
	return err
}

func (c *Conn) deleteNamed(s Subscription, q *mq.Queue) error {
	s = s.describedBy(q.Arguments)
	if err := c.checkCreator(s, q); err != nil {
		return err
	}
	return c.deleteUnused(onTopic(api.OpRead, s.Destination.Name), subscriptionQueue(c.scope, s),
		fmt.Sprintf("the subscription %q", s.Name))
}

// FindSubscription describes a durable subscription.
func (c *Conn) FindSubscription(name string, global bool) (Subscription, error) {
	s, _, err := c.findDurable(name, global)
	return s, err
}

func (c *Conn) findDurable(name string, global bool) (Subscription, *mq.Queue, error) {
	s := Subscription{Name: name, Global: global, Durable: true}
	q, err := c.find(subscriptionQueue(c.scope, s))
	if mq.RefusalOf(err) == mq.NotFound {
		return s, nil, Errorf(NotFound, "there is no durable subscription %.255q", name)
	} else if err != nil {
		return s, nil, err
	}
	found := s.describedBy(q.Arguments)
	if err := c.require(onTopic(api.OpRead, found.Destination.Name)); err != nil {
		return s, nil, err
	}
	return found, q, c.checkJoin(found, q)
}

// Unsubscribe deletes a durable subscription that has no consumer, with its messages.
func (c *Conn) Unsubscribe(name string, global bool) error {
	s, q, err := c.findDurable(name, global)
	if err != nil {
		return err
	}
	return c.deleteNamed(s, q)
}
