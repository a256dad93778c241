package mq

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Bridge stores the messages that reach TopicExchange for the subscribers of another protocol.
type Bridge interface {
	// Open reports whether the bridge takes messages of a virtual host. It does not block.
	Open(vhost string) bool
	// Destination returns where the copy of a message is to be stored, or false if the message gets none. writer is
	// zero for a dead letter, and in a cluster without ACLs.
	Destination(vhost string, m *Message, via Passage, writer ops.Permissions) (Destination, bool)
}

// BridgeEnd is the side of messaging that a Bridge uses.
type BridgeEnd interface {
	// Attach must be called before the broker starts.
	Attach(Bridge)
	// TopicsBound reports whether TopicExchange leads anywhere. It does not create the registry, and waits for it only
	// until this broker has its first copy.
	TopicsBound(ctx context.Context, vhost string) (bool, error)
	// PublishBridged is Publish for a message that the Bridge has brought. That message is not offered to the Bridge.
	PublishBridged(context.Context, Publish) (queues int, err error)
}

// Passage says whether the routing of a message has reached TopicExchange, and with which delay.
type Passage struct {
	Reached bool
	Delay   time.Duration
	// ExtraKeys are the keys in CC and BCC with which the message has reached it.
	ExtraKeys []string
	// Meter is that of the exchange at which the routing began, whichever that is. It may be nil.
	Meter *rate.Meter
	// ViaTopics is as in Destination, and is also set if no queue gets the message.
	ViaTopics bool
	// Delayed says that some exchange delays the message.
	Delayed bool
}

// BridgeCopy is what a Bridge stores in place of a message.
type BridgeCopy interface {
	Record() record.Record
	// Allowed checks the permission of the message's writer again.
	Allowed(writer ops.Permissions) bool
	// Wanted returns false if the copy would reach nobody. It may wait for other brokers.
	Wanted(context.Context) bool
}

// Writer returns the permissions of the caller, or zero if no ACLs apply to it. They are valid during the call.
func (p *Publish) Writer() ops.Permissions { return p.writer }

// dropForbiddenCopies removes the copies for the Bridge that a writer may no longer make.
func (t *Transaction) dropForbiddenCopies(writer ops.Permissions) {
	forbidden := func(d Destination) bool { return d.Copy != nil && !d.Copy.Allowed(writer) }
	for i, r := range t.Messages() {
		t.routed[i].To = slices.DeleteFunc(r.To, forbidden)
	}
}
