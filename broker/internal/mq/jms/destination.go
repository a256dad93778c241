package jms

import (
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Kind is the type of a destination. Its values are stored.
type Kind uint8

// The kinds.
const (
	Queue Kind = iota + 1
	Topic
	TempQueue
	TempTopic
	// Exchange is an exchange of package mq and a key, joined by the first slash. An empty exchange addresses a queue
	// that must exist already.
	Exchange
)

// Destination is where messages are sent to or received from. The zero value is none. A name with commas, such as
// "a,topic://b", is a composite destination.
type Destination struct {
	Kind Kind
	Name string
	// Literal says that a comma belongs to the name, and does not make the destination composite.
	Literal bool
}

// String returns the name with a prefix such as "queue://".
func (d Destination) String() string { return mq.JMSSchemes[min(d.Kind, Exchange)] + d.Name }

// ParseDestination is the inverse of String. A name without a prefix is of the kind otherwise.
func ParseDestination(s string, otherwise Kind) Destination {
	if s == "" {
		return Destination{}
	}
	for kind := Queue; kind <= Exchange; kind++ {
		if name, ok := strings.CutPrefix(s, mq.JMSSchemes[kind]); ok {
			return Destination{Kind: kind, Name: name}
		}
	}
	return Destination{Kind: otherwise, Name: s}
}

// WithoutOptions removes the options for ActiveMQ's own client from a name such as "orders?consumer.prefetchSize=1".
// ActiveMQ ignores them in other protocols. Any other question mark belongs to the name, as it does in RabbitMQ.
func WithoutOptions(name string) string {
	name, _, _ = strings.Cut(name, "?consumer.")
	name, _, _ = strings.Cut(name, "?producer.")
	return name
}

func (d Destination) check() error {
	if d.Kind < Queue || d.Kind > Exchange || d.Name == "" {
		return Errorf(InvalidDestination, "the destination is missing")
	}
	if len(d.Name) > mq.MaxName || !utf8.ValidString(d.Name) {
		return Errorf(InvalidDestination, "the name %.40q is not UTF-8 text of at most %d bytes", d.Name, mq.MaxName)
	}
	return nil
}

func (d Destination) temporary() bool { return d.Kind == TempQueue || d.Kind == TempTopic }

func (d Destination) advisory() bool {
	return d.Kind == Topic && strings.HasPrefix(d.Name, "ActiveMQ.Advisory.")
}

func (d Destination) missing() error {
	return &codedError{NotFound, "the destination " + d.String() + " does not exist", d.temporary()}
}

// route returns where messages to d are published. The key of a temporary topic also names the queue that claims it.
func (d Destination) route() (exchange, key string) {
	switch d.Kind {
	case Topic:
		return mq.TopicExchange, d.Name
	case TempQueue:
		return "", claimName("queue", d.Name)
	case TempTopic:
		return mq.DirectExchange, claimName("topic", d.Name)
	case Exchange:
		exchange, key, _ = strings.Cut(d.Name, "/")
		return exchange, key
	}
	return "", d.Name
}
