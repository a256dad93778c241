package clients

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// Producer is a client that has written to a topic in the last hour. Connections that agree in the first five fields
// are one producer, also at different brokers.
type Producer struct {
	// Protocol is a name such as kafka, amqp, amqp-1.0, mqtt or sqs.
	Protocol string
	// User and Host are empty for a caller who may not describe the cluster.
	User, Host string
	ClientID   string
	// Exchange is the exchange that the client published to. It is empty for the default exchange and other protocols.
	Exchange string
	// Tenant is that of the user. It differs from the topic's if an operator writes to a tenant's topic.
	Tenant tenancy.Key
	// Others marks the sum of the protocol's producers for which the brokers had no room. It names no client.
	Others bool
	// LastWriteMs is in Unix milliseconds.
	LastWriteMs     int64
	Messages, Bytes rate.Reading
}

// ProducersRequest asks who writes to a topic or queue.
type ProducersRequest struct {
	// Topic is the name of the topic that stores the messages.
	Topic string
	// Limit is the number of producers to return: DefaultLimit if it is 0, and at most MaxLimit.
	Limit int
}

// Target implements the interface of ops.Call.Target.
func (r ProducersRequest) Target() string { return r.Topic }

// Translate implements tenancy.Translatable.
func (r *ProducersRequest) Translate(t *tenancy.Translator) { t.Name(&r.Topic) }

// Producers is sorted by the rate of bytes, and then by the last write, both descending.
type Producers struct {
	Producers []Producer
	// Omitted counts those beyond the limit.
	Omitted int
	// Missing are the brokers that did not answer.
	Missing []api.BrokerID
}
