package mq

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// Publishing routes messages and stores them.
type Publishing interface {
	// Publish routes a message, starts to store it, and returns the number of queues that get it. Each queue stores
	// messages in the order of the calls, also across a leader change. Publish blocks only for backpressure.
	Publish(context.Context, Publish) (queues int, err error)
}

// Publish is one message to publish.
type Publish struct {
	// Holder is charged for the message until it has an outcome. It may be nil, and must not change.
	Holder  *Holder
	VHost   string
	Message *Message
	// Queue, unless it is empty, is the only queue that gets the message, whatever its exchange and routing keys are.
	// It cannot be combined with Transaction.
	Queue string
	// Imported says that nobody has checked the user-id of a message for Queue. No RabbitMQ permission covers that.
	Imported bool
	// Mandatory says that the publisher wants to know whether anybody gets the message. A Bridge without a subscriber
	// then counts as no queue, and does not store the message.
	Mandatory bool
	// Confirm says that the client gets a publisher confirm. It affects only the statistics.
	Confirm bool
	// Publisher gets the outcome with Sequence, unless Publish returns an error or no queues.
	Publisher Publisher
	Sequence  uint64
	// Transaction, if set, buffers the message for CommitMessages. Publisher is not called.
	Transaction *Transaction
	// Route, if set, divides publishing into two calls with the same message. The first has RouteOnly. It fills in Route,
	// stores nothing, and does not call Publisher. The second stores the message in those queues. Both are authorised.
	Route     *Route
	RouteOnly bool
	// Producer is set by the interceptors. It counts the message for each topic that gets it.
	Producer ops.Producer

	writer ops.Permissions // see Writer
	// deniedViaTopics is Checks.Topics. See CheckRouted.
	deniedViaTopics func() error
}

// Route has the queues that a message reached when it was routed. Only the implementation of Publishing changes it.
type Route struct {
	To  []Destination
	Via Passage
}

// SetProducer implements ops.Producing. It keeps the protocol that the front end has set.
func (p *Publish) SetProducer(producer ops.Producer) {
	p.Producer.Counter, p.Producer.Who = producer.Counter, producer.Who
}

// Publisher is the front end's side of Publish. Its methods must not block, and may be called before Publish returns.
type Publisher interface {
	// Stored reports that all queues have a message, the durable ones on the disks of a quorum, or why not.
	Stored(sequence uint64, err error)
	// Blocked reports that a message waits for a resource, within Publish or after it. An empty reason ends one such
	// wait. Waits can overlap.
	Blocked(reason string)
}

// DeathReason says why a message leaves its queue without an acknowledgement.
type DeathReason string

// The reasons, as they appear in the header x-death.
const (
	Rejected      DeathReason = "rejected"
	Expired       DeathReason = "expired"
	MaxLength     DeathReason = "maxlen"
	DeliveryLimit DeathReason = "delivery_limit"
)

// DeadLetters routes dead letters.
type DeadLetters interface {
	// DeadLetter publishes messages to the dead-letter exchange of their queue, in order. It returns when they are
	// stored, or dropped for want of a route. If only some fail, the error is Outcomes. With
	// QueueSettings.KeepDeadLetters, a message without a route fails with ErrNoRoute.
	DeadLetter(ctx context.Context, from *Queue, reason DeathReason, messages []*Message, move moves.Move) error
}

// ErrNoRoute says that no queue has taken a dead letter. Its source keeps it, and retries.
var ErrNoRoute = errors.New("the dead-letter exchange is missing or routes the message to no queue")

// Outcomes holds an error or nil for each of several messages. At least one is an error.
type Outcomes []error

func (o Outcomes) Error() string { return cmp.Or(o...).Error() }

// Arrival is a message for a volatile queue.
type Arrival struct {
	Message *Message
	Delay   time.Duration
}

// Store holds the messages of one queue at its home: the partition's leader, or the broker of a volatile queue. It
// applies expiry, priorities, length and delivery limits, and dead-lettering. It knows no consumers.
type Store interface {
	// Take locks up to limit messages until they are settled. With wait, it blocks for the first one. A call that
	// returns an error leaves no message locked.
	Take(ctx context.Context, limit, maxBytes int, wait bool) ([]Delivery, error)
	// Select is Take for the messages that a Picker accepts. The others keep their places.
	Select(ctx context.Context, p Picker, limit, maxBytes int, wait bool) ([]Delivery, error)
	// Scan calls visit for the messages that Browse includes, from an offset on, until it returns false. It may stop
	// earlier. It returns the offset at which to continue, and whether that is the end.
	Scan(ctx context.Context, from int64, visit func(Delivery) bool) (next int64, end bool, err error)
	// Settle returns when the outcome is stored. It ignores stale tokens.
	Settle(ctx context.Context, verb Verb, tokens []Token) error
	// Inherited lists the locks that Take set under an earlier leader.
	Inherited() []Token
	// Purge removes the ready messages, and returns their number.
	Purge(context.Context) (int64, error)
	Counts(context.Context) (Counts, error)
	// Meter is where the home counts deliveries and acknowledgements. Rates also has the messages that have arrived.
	Meter() *rate.Meter
	Rates() rate.Readings
	// Empty reports that no message is ready. It does not block, and returns false if in doubt.
	Empty() bool
	// Update applies new settings.
	Update(*Queue)
	// Done is closed when this broker is no longer the queue's home.
	Done() <-chan struct{}
}

// Redeliverer is a Store that can deliver requeued messages again before it applies its length limit.
type Redeliverer interface {
	// Redeliver is Settle with a verb that requeues, for a caller that will call Take next.
	Redeliver(ctx context.Context, verb Verb, tokens []Token) error
}

// Counts are the numbers of a queue's messages in each state.
type Counts struct {
	Ready, Locked int64
	Delayed       int64 // not due yet, or waiting for the end of a retry delay
	Dead          int64 // dead letters that are not stored yet, and would be lost with the queue
}

// Picker chooses the messages of one Store.Select, which offers them in the order of delivery. Its methods do not
// block, and are not called concurrently.
type Picker interface {
	// Reset forgets the messages that were accepted so far.
	Reset()
	// Pick accepts a message, or returns a comparable label that the store keeps with it.
	Pick(offset int64, m *Message) (accepted bool, label any)
	// Wants returns false if Pick would refuse the message with this label, which may be nil or from another Picker.
	Wants(label any) bool
	// Merge is queue.Merger's.
	Merge(labels []any, bytesMax int) (merged []any, bytes int)
}
