package mq

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// Topology manages connections and the objects that route messages. When a change returns, all live brokers have it.
type Topology interface {
	// OpenConnection registers a client connection at this broker. It writes nothing.
	OpenConnection(context.Context, ConnectionRequest) (Connection, error)
	// ListConnections lists the connections of all brokers.
	ListConnections(context.Context, Scope) ([]ConnectionInfo, error)
	CloseConnection(context.Context, CloseConnection) (struct{}, error)

	DeclareQueue(context.Context, DeclareQueue) (QueueStatus, error)
	// DeleteQueue returns the number of messages that were ready or delayed. Deleting a missing queue succeeds.
	DeleteQueue(context.Context, DeleteQueue) (int64, error)
	DeclareExchange(context.Context, DeclareExchange) (struct{}, error)
	DeleteExchange(context.Context, DeleteExchange) (struct{}, error)
	AlterBinding(context.Context, AlterBinding) (struct{}, error)
	AlterVHost(context.Context, AlterVHost) (struct{}, error)
	AlterPolicy(context.Context, AlterPolicy) (struct{}, error)
	AlterParameter(context.Context, AlterParameter) (struct{}, error)

	// DescribeTopology lists the objects that the caller may describe, in order of their names.
	DescribeTopology(context.Context, Scope) (Definitions, error)
	// QueueStatuses lists queues with their counts and consumers.
	QueueStatuses(context.Context, Scope) ([]QueueStatus, error)
}

// Scope selects a virtual host, and for QueueStatuses a queue. An empty field selects all.
type Scope struct {
	VHost, Queue string
	Channels     bool // ListConnections fills in OpenChannels
	// Queues, unless it is empty, limits QueueStatuses to these queues.
	Queues []Name
	// Brief makes QueueStatuses ask no queue for its counts and consumers, and so report each as Down.
	Brief bool
}

// ConnectionRequest describes a new connection.
type ConnectionRequest struct {
	VHost string
	// Describe returns the connection's current state. The broker fills in Owner and VHost.
	Describe func() ConnectionInfo
	// Channels lists the connection's channels. It is nil if the protocol has none.
	Channels func() []ChannelInfo
	// Uncounted exempts a connection that serves one administrative request from MaxConnections.
	Uncounted bool
	// Disconnect tells the front end to close the connection. It must not block.
	Disconnect func(reason string)
}

// Connection is a registered connection.
type Connection interface {
	Owner() Owner
	// Holder returns who is charged for the connection.
	Holder() Holder
	// Reserve charges the connection for the memory of something that it opens, such as a channel. It does not block,
	// and refuses with Full beyond the share of the connection, its user or its tenant.
	Reserve(bytes int) error
	// Unreserve undoes Reserve. Close undoes all.
	Unreserve(bytes int)
	// OpenChannel counts a channel, and refuses with Full beyond the user's MaxChannels. Where that limit is set, it
	// waits for the other brokers.
	OpenChannel(context.Context) error
	// CloseChannel undoes OpenChannel. Close undoes all, and must not overlap with either.
	CloseChannel()
	// ConsumesFromCluster is that of Homes. Any goroutine may call it.
	ConsumesFromCluster() bool
	// Close cancels its consumers, requeues its unacknowledged messages and deletes its exclusive queues.
	Close()
}

// ConnectionInfo describes a connection to operators.
type ConnectionInfo struct {
	Owner                            Owner
	VHost, User, Protocol, Mechanism string
	Peer, Local                      string // host:port
	TLS, Blocked                     bool
	Channels                         int
	Heartbeat                        time.Duration
	Since                            time.Time
	ClientProperties                 Table
	OpenChannels                     []ChannelInfo // in order of their numbers; see Scope
	// Traffic has the bytes from the client as rate.PublishedBytes, and those to it as rate.DeliveredBytes. It is nil if
	// the front end does not count them.
	Traffic rate.Readings
}

// CloseConnection disconnects a client of any broker.
type CloseConnection struct {
	Owner  Owner
	Reason string
}

// QueueDefinition is a queue as it was declared.
type QueueDefinition struct {
	Name                           Name
	Durable, Exclusive, AutoDelete bool
	Arguments                      Table
	// Confined says that a RabbitMQ permission, and no ACL, has allowed dead-lettering to the default exchange.
	// The authorizer sets it. It needs feature.HostPermissions.
	Confined bool
}

// Queue is a queue that exists. A *Queue is immutable; a change of policy replaces it with one of the same ID.
type Queue struct {
	QueueDefinition
	ID       QueueID
	Topic    string       // the topic that stores the messages; empty for a volatile queue
	Home     api.BrokerID // the broker that holds a volatile queue
	Owner    Owner        // of an exclusive queue
	Policy   string
	Settings QueueSettings
	Consumed bool // a durable auto-delete queue has had a consumer
	Origin   Origin

	// OperatorPolicy is the name of the operator policy that applies, as Policy is that of the policy.
	OperatorPolicy string
	// Policies has the definitions of both.
	Policies PolicyDefinitions

	// TopicID is the ID of Topic.
	TopicID QueueID
	// Subscription, unless it is empty, is the subscription to Topic that the queue stands for. Such a queue takes no
	// messages of its own, and never changes or deletes the topic.
	Subscription string
	// Stream says that Topic is a plain topic. Each consumer reads it from an offset, and removes nothing.
	Stream bool
	// Partition is the partition of Topic that this value stands for. It is 0 except in a result of Part.
	Partition int32
}

// Origin says how a durable queue came to exist.
type Origin uint8

// The origins, as stored: never renumber.
const (
	OriginUnknown Origin = iota // the queue is volatile, or older than feature.QueuePolicies
	OriginCreated               // its topic was created with it
	OriginAdopted               // its topic existed before
)

// QueueID distinguishes a queue from earlier and later ones with its name. For a queue with its own topic, it is the
// topic's ID.
type QueueID [16]byte

// Unlimited is the value of a limit in QueueSettings that is not set. Zero is a valid limit.
const Unlimited = -1

// QueueSettings are a queue's arguments combined with its policy.
type QueueSettings struct {
	MessageTTL, Expires, ConsumerTimeout time.Duration
	MaxLength, MaxBytes, DeliveryLimit   int64
	Overflow                             Overflow
	MaxPriority                          uint8
	SingleActive                         bool
	// TwoPriorities says that messages above NormalPriorityMax go first, without starving the others.
	TwoPriorities bool
	// DeadLetterExchange and DeadLetterKey are nil if they are not set.
	DeadLetterExchange, DeadLetterKey *string
	// KeepDeadLetters is at-least-once dead-lettering: a dead letter without a route stays in its queue.
	KeepDeadLetters bool
	// ConfineDeadLetters says that whoever chose the route had no ACL for it, so that it leads to no plain topic.
	ConfineDeadLetters bool
	// BackAfter, unless it is 0, is the number of deliveries from which a requeued message moves to the back of the
	// queue. With NackToBack, any Nack moves it there.
	BackAfter  uint32
	NackToBack bool
	// RetentionMs and RetentionBytes are a policy's retention of acknowledged messages. They are nil if it sets none,
	// and -1 for no limit.
	RetentionMs, RetentionBytes *int64
}

// Overflow is what a queue does at its length limit.
type Overflow uint8

// The overflow behaviours.
const (
	DropHead Overflow = iota
	RejectPublish
	RejectPublishDeadLetter
)

// QueueStatus is a queue with its current counts.
type QueueStatus struct {
	Queue
	Leader                api.BrokerID
	Down                  bool // its broker did not answer, so the counts are unknown
	Ready, Unacknowledged int64
	Delayed, Dead         int64 // see Counts
	ConsumerCount         int
	Consumers             []ConsumerInfo // DeclareQueue leaves them out
	Statistics            QueueStatistics
}

// DeclareQueue creates a queue, or checks that it exists as defined. An empty name asks for a generated one.
type DeclareQueue struct {
	QueueDefinition
	Passive bool // only check that it exists
	// Imported drops the arguments that only other types of queues have, instead of refusing them.
	Imported bool
	Owner    Owner

	Managed *Permission
	Checks  Checks
}

// DeleteQueue deletes a queue and its bindings, and cancels its consumers.
type DeleteQueue struct {
	Name              Name
	IfUnused, IfEmpty bool
	Owner             Owner

	Managed *Permission
	Checks  Checks
}

// Exchange routes messages to queues and other exchanges.
type Exchange struct {
	Name                          Name
	Type                          string // such as direct or x-consistent-hash
	Durable, AutoDelete, Internal bool
	Arguments                     Table
	Policy                        string // in Definitions: the name of the policy that applies
	// PolicyAlternate, in Definitions, is the alternate exchange that the policy sets and no argument overrides.
	PolicyAlternate string
}

// Alternate returns the alternate exchange of an exchange in Definitions, if it has one.
func (e *Exchange) Alternate() (name string, ok bool) {
	if e.PolicyAlternate != "" {
		return e.PolicyAlternate, true
	}
	name, ok = e.Arguments["alternate-exchange"].(string)
	return name, ok
}

// DeclareExchange creates an exchange, or checks that it exists as defined.
type DeclareExchange struct {
	Exchange
	Passive bool

	Checks Checks
}

// DeleteExchange deletes an exchange and its bindings. Deleting a missing exchange succeeds.
type DeleteExchange struct {
	Name     Name
	IfUnused bool
}

// Binding connects an exchange to a queue or to another exchange.
type Binding struct {
	VHost, Source, Destination string
	ToExchange                 bool
	Key                        string
	Arguments                  Table
}

// AlterBinding adds or removes a binding.
type AlterBinding struct {
	Binding
	Delete bool
	Owner  Owner

	Managed *Permission
	Checks  Checks
}

// VHost is a namespace for exchanges, queues and policies.
type VHost struct {
	Name, Description, DefaultQueueType string
	Tags                                []string
}

// AlterVHost creates or updates a virtual host, or deletes it with all that it holds.
type AlterVHost struct {
	VHost
	Delete bool
}

// Policy sets arguments on the queues or exchanges whose names match a regular expression.
type Policy struct {
	Name             Name
	Pattern, ApplyTo string
	Priority         int64
	Definition       Table
	// Operator marks an operator policy, which limits what policies and arguments may set. Operator policies have their
	// own names and priorities, and apply only to queues.
	Operator bool
	// Confined says that a tag, and no ACL, has allowed the dead-letter route in the definition. The authorizer sets it.
	// It needs feature.HostPermissions.
	Confined bool
}

// AlterPolicy creates, replaces or deletes a policy.
type AlterPolicy struct {
	Policy
	Delete bool
}

// Definitions lists objects. It includes the predeclared exchanges, but not the default exchange's bindings.
type Definitions struct {
	VHosts     []VHost
	Exchanges  []Exchange
	Queues     []Queue
	Bindings   []Binding
	Policies   []Policy // including operator policies
	Parameters []Parameter
}

// Directory is a broker's copy of the topology, for the packages that move messages. It checks no ACLs.
type Directory interface {
	// Queue finds a queue. It waits only if the copy is not current.
	Queue(context.Context, Name) (*Queue, error)
	// QueueOfTopic finds the queue that is stored in a topic.
	QueueOfTopic(ctx context.Context, topic string) (*Queue, error)
	// Route appends the queues that get a message, each once. internal allows an internal exchange.
	Route(ctx context.Context, vhost string, m *Message, internal bool, to []Destination) ([]Destination, error)
	// Trace is Route, and also reports whether the message passes TopicExchange. In place of the queues behind a
	// delayed-message exchange, it returns a destination with a Hold.
	Trace(ctx context.Context, vhost string, m *Message, internal bool, to []Destination) ([]Destination, Passage, error)
	// Resume routes a message from a delayed-message exchange on, without any delay.
	Resume(ctx context.Context, exchange Name, m *Message) ([]Destination, Passage, error)
	// Explain is Trace for a message that is not published. It changes nothing, and adds its hops to p.
	Explain(ctx context.Context, vhost string, m *Message, internal bool, p *Preview) ([]Destination, Passage, error)
	// Remove deletes an auto-delete queue that lost its last consumer, or a queue that has expired.
	Remove(context.Context, *Queue) error
	// Alive reports whether the lease of an owner's broker still holds.
	Alive(Owner) bool
	// Leased returns false if a broker is known to have no lease.
	Leased(api.BrokerID) bool
	// MarkConsumed sets Consumed on a durable queue.
	MarkConsumed(context.Context, *Queue) error
}

// Destination is a queue that gets a message.
type Destination struct {
	Queue *Queue
	Delay time.Duration // set by a delayed-message exchange
	// Key is the key of the record in a durable queue, or empty. Publishing sets it, and replaces Queue by its Part.
	Key string
	// ViaTopics says that the message has reached TopicExchange or come from it through other exchanges.
	ViaTopics bool
	// Copy is set in the destination of a Bridge, whose Queue stands for a partition and has no entry.
	Copy BridgeCopy
	// Hold is set if Queue is the DelayQueue.
	Hold *Hold
}
