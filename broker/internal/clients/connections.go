// Package clients is the contract for the view of a cluster's clients: their connections, and who writes to a topic,
// whatever the protocol. Nothing of it is stored or replicated. Each broker knows the clients of its own listeners, and
// a request asks all brokers. Package clientsservice implements it.
//
//	connections.go  a connection, and how to select some
//	producers.go    who writes to a topic
//	operations.go   the operations, and their permissions
package clients

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// The number of connections in a list.
const (
	DefaultLimit = 100
	MaxLimit     = 5000
)

// MaxReason bounds CloseRequest.Reason, in bytes.
const MaxReason = 200

// Connection is a client's connection to one broker.
type Connection struct {
	// ID is unique in the cluster, and is not used again after a restart.
	ID     string
	Broker api.BrokerID
	// Protocol is a name such as kafka, amqp, amqp-1.0, mqtt or sqs.
	Protocol  string
	Listener  string
	WebSocket bool
	// User is the name with which the client has logged in. It is empty for an unauthenticated client.
	User string
	// ClientID and Software are what the client says about itself. Both may be empty.
	ClientID, Software string
	// Address is the client's host and port.
	Address string
	// SinceMs is when the client connected. ClosedMs is 0 while the connection is open. Both are in Unix milliseconds.
	// Clients of gRPC and HTTP stay listed for some minutes after their last connection has closed.
	SinceMs, ClosedMs int64
	// Shared says that the connection has carried the requests of several users, as that of a proxy does. It is then
	// listed once for each, and the byte counts are those of all of them, or zero if they include another tenant.
	Shared bool
	// BytesIn is what the broker has received, and BytesOut what it has sent, without the overhead of TLS.
	BytesIn, BytesOut rate.Reading
	// Encryption is "tls" or "none". It is empty if that is unknown: the client has not completed a handshake or sent
	// anything else, or a broker of an older release has reported or forwarded the entry.
	Encryption string
}

// Order is how a list of connections is sorted. Closed connections come last in each. Besides the constants, an order
// can be a field: address, protocol, user, client, software, broker, in, out or age. A minus before it reverses it.
type Order string

const (
	// ByTraffic puts the highest sum of both rates first. It is the default.
	ByTraffic Order = "traffic"
	// ByNewest and ByOldest sort by the time of connecting.
	ByNewest Order = "newest"
	ByOldest Order = "oldest"
)

// ListRequest selects the connections that match all of its fields. An empty field matches everything.
type ListRequest struct {
	// ID, Protocol and User must match exactly. Address is a host, or a host with a port.
	ID, Protocol, User, Address string
	// Brokers are the brokers to ask.
	Brokers []api.BrokerID
	// Find is a text in the user, client ID, software or address, in any case.
	Find  string
	Order Order
	// Limit is the number of connections to return: DefaultLimit if it is 0, and at most MaxLimit.
	Limit int
}

// List is the first connections that match a ListRequest.
type List struct {
	Connections []Connection
	// Matched counts all that match, and Protocols the same by protocol.
	Matched   int
	Protocols []ProtocolCount
	// Missing are the brokers that did not answer.
	Missing []api.BrokerID
}

// ProtocolCount is the number of connections with one protocol.
type ProtocolCount struct {
	Protocol string
	// Connections includes those that are Closed.
	Connections, Closed int
}

// CloseRequest names a connection to close.
type CloseRequest struct {
	ID string
	// Reason is for the audit log, and for the client if its protocol can carry one. It may be empty.
	Reason string
}

// NotOpen is the error for a connection that has closed, has never existed, or belongs to another tenant.
func NotOpen(id string) error {
	return api.Errorf(api.CodeInvalidRequest, "no connection with the ID %.64q is open", id)
}

// CheckReason returns an error unless a text can be sent to a client in every protocol.
func CheckReason(reason string) error {
	if len(reason) > MaxReason || !utf8.ValidString(reason) || strings.ContainsFunc(reason, unicode.IsControl) {
		return api.Errorf(api.CodeInvalidRequest, "the reason must be one line of text with at most %d bytes", MaxReason)
	}
	return nil
}
