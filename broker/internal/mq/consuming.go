package mq

import "context"

// Consuming delivers messages from queues of any broker. A delivered message belongs to the connection until it is
// settled, or until the connection or its broker is lost. Consumers and their messages survive a leader change.
type Consuming interface {
	// Consume registers a consumer. Deliveries may begin before it returns.
	Consume(context.Context, Consume) (Consumer, error)
	// GetMessage takes one message without waiting.
	GetMessage(context.Context, GetMessage) (Got, error)
	// PurgeReady removes the messages that no consumer holds, and returns their number.
	PurgeReady(context.Context, PurgeReady) (int64, error)
	// BrowseQueue lists messages partition by partition in the order of their arrival, without locking them.
	BrowseQueue(context.Context, Browse) (Page, error)
}

// Consume describes a consumer.
type Consume struct {
	Queue Name
	ConsumerInfo
	Receiver Receiver
	// Stream is nil for a consumer that cannot read a stream.
	Stream *StreamOptions
	// Reserve is for a large message that has no room among the broker's unwritten deliveries, which stalled clients
	// may have filled. It is nil without a memory limit, and the consumer then tries again periodically.
	Reserve Reserve

	Managed *Permission
	// AlsoManaged are needed besides Managed, if several topics feed the queue.
	AlsoManaged []Permission
	Checks      Checks
}

// Reserve waits for memory of the front end, and holds it until ctx ends. It reports false if ctx or the connection
// ends first.
type Reserve func(ctx context.Context, bytes int) bool

// ConsumerInfo describes a consumer to its queue and to operators.
type ConsumerInfo struct {
	Owner    Owner
	Channel  uint16
	Tag      string
	Priority int32
	// Prefetch limits the unsettled messages. 0 selects the broker's limit.
	Prefetch int
	// NoAck is informational: the front end settles such a consumer's messages when it has written them.
	NoAck     bool
	Exclusive bool
	Active    bool // in a QueueStatus: it is not waiting behind a single active or Sole consumer
	// Selector restricts the messages that the consumer gets. The others keep their places.
	Selector string
	// Pull says that deliveries also need credit from Consumer.Allow.
	Pull bool
	// Sole makes all other consumers stand by, unless an older one is Sole too.
	Sole bool
}

// Receiver is the front end's side of a consumer. Its methods must not block.
type Receiver interface {
	// Deliver passes messages in order. The receiver settles each through from, and calls from.Written for them.
	Deliver(from Consumer, deliveries []Delivery)
	// Cancelled reports that the queue was deleted or lost.
	Cancelled(reason string)
}

// TimedOut begins the reason of Cancelled if the consumer has held a message for longer than its queue allows. Its
// messages are requeued.
const TimedOut = "delivery acknowledgement"

// Settler settles messages of one queue.
type Settler interface {
	// Settle does not block. Later requests of the same connection to this queue see the outcome.
	Settle(verb Verb, tokens ...Token)
	// Flush waits until all earlier settlements are stored.
	Flush(context.Context) error
}

// Consumer is a registered consumer. It can settle its messages after it is cancelled.
type Consumer interface {
	Settler
	// Written reports that deliveries with this total Size have left the front end's memory. The bytes that are
	// delivered and not yet written are limited.
	Written(bytes int)
	// SetPrefetch changes ConsumerInfo.Prefetch. It does not block.
	SetPrefetch(n int)
	// Allow sets the total number of deliveries that a Pull consumer may get. Deliveries in flight arrive even if the
	// total is lowered. During a drain it takes effect afterwards. It does not block.
	Allow(total int64)
	// Drain delivers the ready messages for which there is credit, drops the rest of what Allow granted, and calls done
	// in order with the Receiver's methods. It also calls done if the consumer ends. Neither Drain nor done blocks.
	Drain(done func())
	// Cancel returns when no more deliveries follow, and an auto-delete queue that it leaves unused is deleted.
	Cancel(context.Context) error
	// CancelForClose is Cancel for a caller that settles all messages of the consumer right afterwards. An exclusive
	// consumer has no successor until then, so that the successor gets the messages in order.
	CancelForClose(context.Context) error
}

// Token identifies one delivery within its queue.
type Token struct {
	Offset    int64
	Partition int32
	Turn      uint16
}

// offsetBits is the part of a position that holds the offset.
const offsetBits = 44

// Position identifies a message within its queue. In partition 0 it is the offset.
func (t Token) Position() int64 { return int64(t.Partition)<<offsetBits | t.Offset }

// TokenAt returns the partition and the offset of a Position.
func TokenAt(position int64) Token {
	return Token{Partition: int32(position >> offsetBits), Offset: position & (1<<offsetBits - 1)}
}

// Delivery is a locked message.
type Delivery struct {
	Token   Token
	Message *Message
	Count   int // deliveries so far, including this one
	Size    int // bytes of body and properties
	// Stream says that the message is from a stream, and has a StreamOffsetHeader.
	Stream bool
	// Counted is Queue.CountsDeliveries. It is set only for a redelivery.
	Counted bool
}

// Verb is the outcome of a delivery.
type Verb uint8

// The verbs.
const (
	Ack     Verb = iota + 1
	Requeue      // the message keeps its place, and is redelivered
	Return       // as Requeue, but the client never saw it
	Reject       // the message is dead-lettered or dropped
	Nack         // as Requeue, but the client has asked for it: see QueueSettings.NackToBack
)

// GetMessage asks for one message.
type GetMessage struct {
	Queue Name
	Owner Owner
	NoAck bool // as in ConsumerInfo

	Checks Checks
}

// Got is the result of GetMessage. Message is nil if the queue is empty.
type Got struct {
	Delivery
	Settler Settler
	Ready   int64 // messages that remain
}

// PurgeReady names a queue to purge.
type PurgeReady struct {
	Queue Name
	Owner Owner

	Checks Checks
}

// Browse asks for a page of a queue. It includes unacknowledged messages, but not delayed or expired ones.
type Browse struct {
	Queue    Name
	Owner    Owner
	Selector string
	From     int64 // 0, or the previous Page.Next

	Checks Checks
}

// Page is the result of Browse. It may be empty before the end. Its tokens cannot be settled.
type Page struct {
	Messages []Delivery
	Next     int64
	End      bool
}

// Homes runs the queues whose home is this broker, and reaches those of other brokers. It checks no ACLs.
type Homes interface {
	// QueueChanged reports a queue that was created or has new settings. It does not block.
	QueueChanged(*Queue)
	// QueueRemoved cancels a queue's consumers and frees a volatile queue. It does not block.
	QueueRemoved(*Queue)
	// Statuses asks the homes of queues. With use, the request restarts their idle time, and only counts consumers.
	Statuses(ctx context.Context, queues []*Queue, asker Owner, use bool) []QueueStatus
	// Enqueue adds messages to a volatile queue of this broker, and returns an outcome for each. A later queue with the
	// same name gets none. It does not block.
	Enqueue(*Queue, []Arrival) []error
	// Release cancels a local connection's consumers and requeues its messages.
	Release(Owner)
	// ConsumesFromCluster reports whether a local connection consumes from anything but this broker's volatile queues.
	ConsumesFromCluster(Owner) bool
}
