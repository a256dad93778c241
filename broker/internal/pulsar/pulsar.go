// Package pulsar is the contract between Pulsar's front ends and its subscriptions. Package cursor has their
// replicated state, and package dispatch runs them at each partition's leader.
package pulsar

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Codes of errors that Pulsar's clients tell apart. An api.CodeNotLeader calls for a new lookup.
const (
	CodeBusy     = api.CodeGroupNotEmpty        // other consumers prevent the request
	CodeNotFound = api.CodeUnknownGroup         // no such subscription
	CodeExists   = api.CodeDuplicateResource    // the subscription exists
	CodeRanges   = api.CodeInconsistentProtocol // hash ranges are invalid or overlap
)

// ErrClosed ends a consumer after Close, a seek, a forced deletion or a leader change. The client subscribes again.
var ErrClosed = errors.New("the consumer is closed")

// Type is a subscription type, numbered as in the protocol.
type Type int32

// The subscription types.
const (
	Exclusive Type = iota
	Shared
	Failover
	KeyShared
)

func (t Type) String() string {
	return [...]string{"Exclusive", "Shared", "Failover", "Key_Shared"}[t&3]
}

// Ref names a subscription of one partition.
type Ref struct {
	api.TopicPartition
	Subscription string
}

// Target names the topic for ACLs.
func (r *Ref) Target() string { return r.Topic }

// Group names the group whose ACLs protect the subscription.
func (r *Ref) Group() string { return r.Subscription }

// Position is the first message to deliver.
type Position struct {
	// Entry stands for the first entry with at least this ID. Index skips messages of a batch with exactly this ID.
	Entry record.Offset
	Index int
	// ByTime selects the first entry published at or after TimeMs instead.
	ByTime bool
	TimeMs int64
}

// HashRange is a part of 0 to 65535, both ends included.
type HashRange struct{ Start, End int32 }

// SubscribeRequest attaches a consumer, and creates its subscription if necessary.
type SubscribeRequest struct {
	Ref
	// Ledger, unless it is 0, refuses the request if the topic was recreated since the caller looked it up.
	Ledger  Ledger
	Type    Type
	Durable bool
	// Start and Properties apply to a new subscription.
	Start      Position
	Properties map[string]string
	// Partitioned spreads the partitions of a Failover subscription over its consumers.
	Partitioned bool
	// Sticky makes a Key_Shared consumer name its own Ranges. With Exclusive, Ranges filter the entries.
	Sticky     bool
	Ranges     []HashRange
	OutOfOrder bool
	Epoch      uint64
	// ReadCompacted passes over the messages that compaction has removed.
	ReadCompacted bool
	// User is set by Subscribe.
	User User
	Client
}

// Group is empty for a reader, which needs only the permission on the topic.
func (r *SubscribeRequest) Group() string {
	if !r.Durable {
		return ""
	}
	return r.Subscription
}

// User is the principal that owns a non-durable subscription. No group ACL protects one, so each user has
// its own names for them. Without authentication User is empty, and all subscriptions share their names, as in Pulsar.
type User string

// Client describes a consumer or producer.
type Client struct {
	Name, Address, Version string
	Priority               int32 // 0 is the highest
	Metadata               map[string]string
	// AnySchema marks a consumer that does not keep its topic from getting a first schema. It adopts the topic's schema,
	// or has one that it may not register.
	AnySchema bool `json:",omitempty"`
}

// Ack acknowledges an entry, except for the batch indexes whose bits are in AckSet.
type Ack struct {
	Entry  record.Offset
	AckSet []int64
}

// Delivery is what to send to a consumer.
type Delivery struct {
	// ActiveChanged tells a Failover consumer whether it is Active, before the entries.
	ActiveChanged, Active bool
	Entries               []Entry
	Epoch                 uint64
	Bytes                 int
	// Memory is what the entries keep in memory, which includes their neighbours in the log.
	Memory int
}

// SmallDelivery is the memory of a Delivery that needs no reservation.
const SmallDelivery = 16 << 10

// LastID describes the last message of a partition.
type LastID struct {
	Entry record.Offset // -1 if there is none
	Index int           // -1 outside a batch
	// MarkDelete is the position up to which the subscription has acknowledged everything. It is at most Entry.
	MarkDelete record.Offset
}

// Consumer is attached to a subscription. One goroutine calls Next, and any may call the other methods.
type Consumer interface {
	// Next waits for something to send. An error other than that of ctx is final; the caller must still call Close.
	// If the broker is short of memory, it enters the memlimit.Gate of ctx before it reads more than SmallDelivery.
	Next(ctx context.Context) (Delivery, error)
	// Flow adds permits, which count messages.
	Flow(permits uint32)
	// Spend takes the permits for the further frames of an entry that is sent in chunks.
	Spend(permits int)
	// Ack takes effect at once, and may read the log for that. Unless done is nil, it is called once, when a quorum has
	// stored the acknowledgements or that has failed. done must not block.
	Ack(acks []Ack, cumulative bool, done func(error))
	// Redeliver returns the listed entries, or all if none is listed. An epoch of 0 keeps the current one.
	Redeliver(entries []record.Offset, epoch uint64)
	// Seek moves the subscription and closes all of its consumers.
	Seek(ctx context.Context, to Position) error
	LastID(ctx context.Context) (LastID, error)
	// Unsubscribe deletes the subscription. Without force, this must be its only consumer.
	Unsubscribe(ctx context.Context, force bool) error
	// Stats describes the subscription with only this consumer.
	Stats() SubscriptionStats
	// Flush waits until a quorum has stored the acknowledgements so far. It also works after Close.
	Flush(ctx context.Context) error
	// Close returns the unacknowledged entries to the subscription. It does not block, and may be repeated.
	Close()
}

// Leader is one period in which this broker leads a partition. Values are comparable.
type Leader interface {
	// Done is closed when the period ends.
	Done() <-chan struct{}
	// AwaitPredecessor returns when the previous leader has had the time to close its exclusive clients.
	AwaitPredecessor(ctx context.Context) error
	// Ledger returns the ledger of the partition's topic.
	Ledger() Ledger
	// ProducerState returns what SaveProducerState has replicated last, in any period. It must not be changed.
	ProducerState() []byte
	SaveProducerState(ctx context.Context, state []byte) error
	// AdmitProducer returns an error if there is no memory to add another name to a state that has so many.
	AdmitProducer(names int) error
	// SilentProducersMax is how many names that have long been silent the state may keep at the moment.
	SilentProducersMax() int
	// CheckBacklog returns ErrProducerHeld or ErrProducerRefused while a backlog quota keeps producers out.
	CheckBacklog(ctx context.Context) error
	// AddProducer lists a producer in Stats, from when admitted is closed until remove is called. Unloading the
	// partition calls unload.
	AddProducer(p ProducerStats, admitted <-chan struct{}, unload func()) (remove func())
}

// ProducerStats describes a producer.
type ProducerStats struct {
	Client
	Since      time.Time
	AccessMode string
	// Meter is where the front end counts the stored messages. In Stats, Rates has its readings.
	Meter *rate.Meter   `json:"-"`
	Rates rate.Readings `json:",omitempty"`
}

// Action is a change to a subscription.
type Action string

// The actions of AlterRequest.
const (
	Create        Action = "create"     // at To, with Properties
	Delete        Action = "delete"     // Force closes its consumers
	Reset         Action = "reset"      // seek to To
	Skip          Action = "skip"       // acknowledge the oldest Count messages
	Expire        Action = "expire"     // acknowledge all before To; Latest clears the backlog
	SetProperties Action = "properties" // replace Properties
	Unload        Action = "unload"     // close its consumers, or all consumers and producers if it has no name
)

// AlterRequest changes a subscription through any broker.
type AlterRequest struct {
	Ref
	Ledger     Ledger `json:",omitempty"` // as in SubscribeRequest
	User       User   `json:",omitempty"` // set by Alter
	Action     Action
	To         Position
	Count      int64
	Force      bool
	Properties map[string]string
}

// PeekRequest asks for the unacknowledged entry of a subscription that has Preceding others before it.
type PeekRequest struct {
	Ref
	User      User // set by Peek
	Preceding int64
}

// Found is the result of a search in a subscription's backlog.
type Found struct {
	Position
	// PassedBytes is the size of the entries that were read on the way to the position.
	PassedBytes int `json:",omitempty"`
}

// QuotaBytes is what the search is charged.
func (f *Found) QuotaBytes() int { return f.PassedBytes }

// Stats describes a partition. Counters start at zero with each leader.
type Stats struct {
	Start, End    record.Offset // Start lies in no gap of a recovery
	Last          LastID
	Compaction    CompactionStatus    `json:",omitzero"`
	Subscriptions []SubscriptionStats // sorted by name
	Producers     []ProducerStats     // oldest first
	// Inflow counts the records of all protocols, and their stored size.
	Inflow rate.Readings `json:",omitempty"`
}

// SubscriptionStats describes a subscription. Counts are in messages.
type SubscriptionStats struct {
	Name                     string
	Type                     Type
	Durable                  bool
	Properties               map[string]string
	MarkDelete, ReadPosition record.Offset
	// FirstUnacknowledged is exact, whereas MarkDelete goes by entries. It needs feature.Readers.
	FirstUnacknowledged record.Offset
	Backlog, Delayed    int64
	AckedRanges         int
	ActiveConsumer      string
	// Untyped means that no consumer has attached since the partition was loaded, so that Type says nothing.
	Untyped bool `json:",omitempty"`
	Counters
	Rates     rate.Readings `json:",omitempty"`
	Consumers []ConsumerStats
}

// ConsumerStats describes a consumer.
type ConsumerStats struct {
	Client
	Since   time.Time
	Permits int64
	Blocked bool // by too many unacknowledged messages
	Ranges  []HashRange
	Counters
	Rates rate.Readings `json:",omitempty"`
}

// Counters count the traffic of a consumer or subscription. The first three repeat totals of its Rates, which brokers
// without feature.MessageRates neither send nor read.
type Counters struct {
	Messages, Bytes, Redelivered, Unacked int64
	LastConsumedMs, LastAckedMs           int64
}
