package amqp10

import (
	"net/url"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// RabbitMQ's addresses. Their parts are percent-encoded.
const (
	queuesPath     = "/queues/"
	exchangesPath  = "/exchanges/"
	managementPath = "/management"
)

// queuePrefix is announced in the broker's open frame.
const queuePrefix = "queue://"

func isTopic(k jms.Kind) bool { return k == jms.Topic || k == jms.TempTopic }

// parseAddress returns no destination for an empty address. A plain name has the kind otherwise.
func parseAddress(address string, otherwise jms.Kind) (d jms.Destination, err error) {
	address = withoutAddedPrefix(address)
	switch {
	case address == "":
	case address == managementPath:
		return d, notImplemented.errorf("declare queues and exchanges with AMQP 0-9-1 or the management API")
	case strings.HasPrefix(address, queuesPath):
		d.Name, err = url.PathUnescape(address[len(queuesPath):])
		d = jms.LiteralQueue(d.Name) // RabbitMQ has no composite destinations and no wildcard queues
	case strings.HasPrefix(address, exchangesPath):
		path := address[len(exchangesPath):]
		if exchange, _, _ := strings.Cut(path, "/"); strings.Contains(strings.ToUpper(exchange), "%2F") {
			return d, notImplemented.errorf("AMQP 1.0 cannot address an exchange whose name contains a slash")
		}
		d.Kind = jms.Exchange
		d.Name, err = url.PathUnescape(path)
	default:
		d = jms.ParseDestination(jms.WithoutOptions(address), otherwise)
		// Clients that know nothing of ActiveMQ use plain names with commas.
		d.Literal = strings.Contains(address, ",") && !strings.Contains(address, "://")
	}
	if err != nil {
		return jms.Destination{}, invalidField.errorf("invalid address: %v", err)
	}
	return d, nil
}

// withoutAddedPrefix removes the queuePrefix that Qpid JMS puts before a queue name that is an address itself. In a
// composite destination, the prefix gives the kind of the parts that have none.
func withoutAddedPrefix(address string) string {
	rest, _ := strings.CutPrefix(address, queuePrefix)
	rabbitMQ := rest == managementPath || strings.HasPrefix(rest, queuesPath) || strings.HasPrefix(rest, exchangesPath)
	hasScheme := jms.ParseDestination(rest, 0).Kind != 0
	if rabbitMQ || hasScheme && !strings.Contains(rest, ",") {
		return rest
	}
	return address
}

// namesQueue reports whether a destination is a queue that is addressed through the default exchange.
func namesQueue(d jms.Destination) bool {
	return d.Kind == jms.Exchange && strings.HasPrefix(d.Name, "/")
}

// addressOf returns an address that a client can use without a capability.
func addressOf(d jms.Destination) string {
	switch d.Kind {
	case 0, jms.Queue:
		return d.Name
	case jms.Exchange:
		exchange, key, _ := strings.Cut(d.Name, "/")
		return exchangesPath + url.PathEscape(exchange) + "/" + url.PathEscape(key)
	}
	return d.String()
}

// messageAddress is addressOf for a field of a message. As in ActiveMQ, a JMS client's queue has a prefix.
func messageAddress(m *jms.Message, d jms.Destination) string {
	if d.Kind == jms.Queue && !m.Foreign {
		return d.String()
	}
	return addressOf(d)
}

// jmsKind returns one of the four kinds that JMS clients know.
func jmsKind(d jms.Destination) jms.Kind {
	if d.Kind < jms.Queue || d.Kind > jms.TempTopic {
		return jms.Queue
	}
	return d.Kind
}
