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

func isTopic(k jms.Kind) bool { return k == jms.Topic || k == jms.TempTopic }

// parseAddress returns no destination for an empty address. A plain name has the kind otherwise.
func parseAddress(address string, otherwise jms.Kind) (d jms.Destination, err error) {
	switch {
	case address == "":
	case address == managementPath:
		return d, notImplemented.errorf("declare queues and exchanges with AMQP 0-9-1 or the management API")
	case strings.HasPrefix(address, queuesPath):
		d.Kind = jms.Queue
		d.Name, err = url.PathUnescape(address[len(queuesPath):])
		if strings.Contains(d.Name, ",") { // RabbitMQ has no composite destinations
			d = jms.Destination{Kind: jms.Exchange, Name: "/" + d.Name}
		}
	case strings.HasPrefix(address, exchangesPath):
		path := address[len(exchangesPath):]
		if exchange, _, _ := strings.Cut(path, "/"); strings.Contains(strings.ToUpper(exchange), "%2F") {
			return d, notImplemented.errorf("AMQP 1.0 cannot address an exchange whose name contains a slash")
		}
		d.Kind = jms.Exchange
		d.Name, err = url.PathUnescape(path)
	default:
		d = jms.ParseDestination(address, otherwise)
	}
	if err != nil {
		return jms.Destination{}, invalidField.errorf("invalid address: %v", err)
	}
	return d, nil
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
