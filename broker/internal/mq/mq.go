// Package mq is the model that connection-oriented queue protocols share: virtual hosts, exchanges, bindings, queues
// and registered consumers. It holds types and interfaces. The packages below it implement them.
//
// Front ends call Topology, Publishing and Consuming through ops.Invoke. operations.go has the entries.
package mq

import (
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
)

// Operations is all that front ends call.
type Operations interface {
	Topology
	Publishing
	Consuming
}

// DefaultVHost is the virtual host that always exists.
const DefaultVHost = destination.DefaultVHost

// Name identifies a queue, an exchange or a policy. Both parts are any UTF-8 text of up to MaxName bytes.
type Name struct{ VHost, Name string }

// MaxName is the limit on names and routing keys, in bytes.
const MaxName = 255

// Owner identifies a client connection in the cluster. The zero value is no connection.
type Owner struct {
	Broker api.BrokerID
	Epoch  uint64 // differs for each start of the broker, and after each expiry of its lease
	Serial uint64
}

// Refusal classifies a request that is invalid in the current state. Other failures are an *api.Error.
type Refusal uint8

// The refusals.
const (
	NotFound           Refusal = iota + 1
	Locked                     // the queue is exclusive to another connection, or the vhost is protected
	PreconditionFailed         // an invalid or different argument, or an object that is in use or not empty
	AccessRefused              // a reserved name, or a queue with an exclusive consumer
	Full                       // the queue rejects messages at its length limit
	NotImplemented             // the type of the queue does not support the request
)

// Error is a refusal with a text for the client.
type Error struct {
	Refusal Refusal
	Text    string
}

func (e *Error) Error() string { return e.Text }

// Outcome names the refusal in metrics and the audit log. See ops.OwnOutcome.
func (e *Error) Outcome() string { return e.Refusal.String() }

// Reworded returns the same refusal with another text. See tenancy.Key.LocalError.
func (e *Error) Reworded(text string) error { return &Error{Refusal: e.Refusal, Text: text} }

// Refuse returns an *Error.
func Refuse(r Refusal, format string, args ...any) error {
	return &Error{Refusal: r, Text: fmt.Sprintf(format, args...)}
}

// inUse ends the text of RefuseInUse. Brokers pass on only a Refusal and its text.
const inUse = " in use"

// RefuseInUse refuses to delete a queue that has a consumer.
func RefuseInUse(queue fmt.Stringer) error { return Refuse(PreconditionFailed, "%s%s", queue, inUse) }

// IsInUse reports whether an error comes from RefuseInUse.
func IsInUse(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Refusal == PreconditionFailed && strings.HasSuffix(e.Text, inUse)
}

// RefusalOf returns the refusal in err, or 0.
func RefusalOf(err error) Refusal {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Refusal
	}
	return 0
}
