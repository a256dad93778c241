package api

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Queues gives out messages one by one, each to one worker at a time, until the worker says what became of it. Every
// broker answers for every queue.
//
// A queue is a topic whose setting queue is true. What any producer writes to it is a message, and consumers can read
// it as any other topic.
type Queues interface {
	// DescribeQueue tells how a queue is set up. CodeUnknownTopicOrPartition, CodeInvalidRequest if the topic is no queue.
	// Like ListQueues, it also finds the subscriptions that are queues.
	DescribeQueue(ctx context.Context, queue string) (QueueDescription, error)
	// ListQueues describes all queues that the caller may know of, by name.
	ListQueues(ctx context.Context) ([]QueueDescription, error)
	// SendMessages appends messages. They are durable when it returns. The outcomes are in the order of the messages. A
	// topic that has only subscriptions need not be a queue. If a message fails, so do the later ones with its key.
	SendMessages(ctx context.Context, queue string, messages []Message) ([]SentMessage, error)
	// ReceiveMessages takes messages. It waits up to Wait for the first one, and then returns what one broker has.
	// Without any it returns nothing.
	ReceiveMessages(ctx context.Context, req ReceiveRequest) ([]Delivery, error)
	// SettleMessages says what became of messages, or how long their workers need them. The outcomes are in the same
	// order: nil, CodeLockLost, or an error that may be retried, after which the same can be said again.
	SettleMessages(ctx context.Context, queue QueueRef, settlements []Settlement) ([]error, error)
	CountMessages(ctx context.Context, queue QueueRef) (QueueCounts, error)
	// BrowseMessages shows messages that are not settled, without taking them.
	BrowseMessages(ctx context.Context, req BrowseRequest) ([]Delivery, error)
	// PurgeQueue ends all messages that are there, also those that workers have. They stay in the log.
	PurgeQueue(ctx context.Context, queue QueueRef) error
	// SeekQueue has a subscription, or the queue's own workers, go on elsewhere in all partitions. What was settled
	// behind that position is given out again, and so is what workers have.
	SeekQueue(ctx context.Context, queue QueueRef, to QueuePosition) error
	// DescribeSubscription finds a subscription that has a topic of its own (SubscriptionTopic). CodeUnknownGroup.
	DescribeSubscription(ctx context.Context, name string) (SubscriptionDescription, error)
	// ListSubscriptions describes all such subscriptions that the caller may know of, by name.
	ListSubscriptions(ctx context.Context) ([]SubscriptionDescription, error)
	// ListSubscribers names, in order, the subscriptions that have begun in some partition of a topic or are in its
	// subscriptions.only, as far as the caller may know of them. A queue keeps what any of them has not settled.
	ListSubscribers(ctx context.Context, topic string) ([]string, error)
	// DropSubscription removes a subscription. What only it had not settled may go from the log. One with a topic
	// of its own (SubscriptionTopic) has to be detached first: CodePolicyViolation. A SubscriptionQueue need not be, and
	// loses its settings too.
	DropSubscription(ctx context.Context, queue QueueRef) error
	ShareGroups
}

// ShareGroups is what Kafka's share groups (KIP-932) need besides. A share group is a subscription, in any topic, and
// its members settle messages by SettleMessages.
type ShareGroups interface {
	// ReceiveShared takes messages from partitions that this broker leads. It waits up to Wait for the first one.
	ReceiveShared(ctx context.Context, req SharedRequest) (SharedMessages, error)
	// SharePositions says where a share group stands, in all partitions in which it has begun. Those without a leader
	// at the moment are left out.
	SharePositions(ctx context.Context, group string) ([]SharePosition, error)
	// SeekShareGroup has a share group go on at an offset of a partition. It may have members, but what they have got
	// is given out again.
	SeekShareGroup(ctx context.Context, group string, to SharePosition) error
}

// SharedRequest asks for messages of partitions.
type SharedRequest struct {
	Group      string
	Partitions []TopicPartition
	Max        int // 1 to MaxReceive
	MaxBytes   int // with the frames of Kafka's protocol. Only the first message may go beyond it
	Wait       time.Duration
	Worker     string // as in ReceiveRequest
}

// SharedMessages are messages that a member of a share group has.
type SharedMessages struct {
	Lock time.Duration // for how long the group's members have messages
	// Partitions has those partitions of the request that have messages or an error.
	Partitions []SharedPartition
}

// SharedPartition is what a member gets of one partition.
type SharedPartition struct {
	TopicPartition
	Messages []Delivery // in the order of their offsets
	Err      error
}

// SharePosition is the first message in a partition that a share group has not settled.
type SharePosition struct {
	TopicPartition
	Offset record.Offset
	// Left is how many messages are not settled.
	Left int64
}

// QueueRef names a queue, or one of several subscriptions to it. Each subscription gets all messages, from the oldest
// that is kept, and settles them for itself. Topics that are no queues have subscriptions with names, too: these are
// share groups, and have their settings.
type QueueRef struct {
	Queue        string
	Subscription string // empty: the queue's own
}

// SubscriptionTopic is the setting of a group that makes it a subscription to one topic, for good. Its value is made by
// TopicAndID. Such a subscription gets all records of partitions that are added to the topic later.
const SubscriptionTopic = "subscription.topic"

// SubscriptionQueue is the setting that makes the name of a subscription with a SubscriptionTopic the name of a queue,
// for AMQP, STOMP, JMS and SQS. Its value is 16 random bytes in hexadecimal, which tell the queue from earlier and
// later ones with its name. No topic can have that name, and the queue is deleted with its topic.
const SubscriptionQueue = "subscription.queue"

// SQSReceiveWait is the default wait of an SQS receive, in seconds. It is a note of a topic or a SubscriptionQueue.
const SQSReceiveWait = SQSPrefix + "ReceiveMessageWaitTimeSeconds"

// TopicAndID tells a topic from others that have the same name earlier or later.
func TopicAndID(name string, id [16]byte) string { return fmt.Sprintf("%s/%x", name, id) }

// SubscriptionDescription is a subscription to one topic.
type SubscriptionDescription struct {
	Name string
	// Topic is empty if the topic was deleted. One that was made later under its name is another one.
	// After a deletion with KeepBacklog, it is the RetainedTopic.
	Topic string
	// Settings are those that are set for the subscription, by key. They must not be changed.
	Settings map[string]string
	// Kept is the age at which the topic drops messages, settled or not; 0: it keeps those that are not settled.
	Kept time.Duration
	// PushPaused is the reason why messages must not be sent to the PushEndpoint: the principal that set it has lost a
	// permission, or was deleted. It is empty otherwise.
	PushPaused string
}

// IsQueue reports whether the subscription is a SubscriptionQueue that has not been deleted.
func (d SubscriptionDescription) IsQueue() bool {
	return d.Topic != "" && d.Settings[SubscriptionQueue] != "" && d.Settings[SubscriptionDetached] == ""
}

// QueuePosition is where a subscription is to go on.
type QueuePosition struct {
	// Kind is PositionEarliest, PositionLatest or PositionTimestamp. 0: where Like is.
	Kind      PositionKind
	Timestamp int64 // Unix ms
	// Like is another subscription to the same queue. What is not settled there is not settled here, then. So the
	// position of a subscription can be saved, by seeking with another name, and come back to later.
	Like string
	// Begin leaves partitions alone in which the subscription has begun already. It does not go with Like.
	Begin bool
}

// QueueDescription is the settings of a queue in effect.
type QueueDescription struct {
	Name       string
	Lock       time.Duration // for how long a worker has a message, if it does not say
	Delay      time.Duration // before the first delivery
	Order      bool          // messages with the same key are given out in order
	Deliveries int           // after so many, a message goes to DeadLetter
	DeadLetter string        // the dead-letter topic; empty: there is none
	Retention  time.Duration // of settled messages; negative: for ever
	// Notes are the settings that mean nothing to the brokers, by key (TagPrefix, SQSPrefix).
	Notes map[string]string
	// MaxBatchBytes is the topic's max.message.bytes.
	MaxBatchBytes int
	// Topic is empty unless the queue is a subscription (SubscriptionQueue). It is then the topic that has its messages.
	Topic string
}

// Ref returns the name under which the queue's messages are received, counted and settled.
func (d QueueDescription) Ref() QueueRef {
	if d.Topic == "" {
		return QueueRef{Queue: d.Name}
	}
	return QueueRef{Queue: d.Topic, Subscription: d.Name}
}

// MayGoBack says whether a message of the queue dead may be sent to the topic that its header names. Whoever may write
// to dead can make up that header. So the topic must be a queue whose dead letters go to dead, or dead itself.
func MayGoBack(ctx context.Context, b interface {
	DescribeQueue(context.Context, string) (QueueDescription, error)
}, dead, to string) (bool, error) {
	q, err := b.DescribeQueue(ctx, to)
	if CodeOf(err) == CodeInvalidRequest { // it is no queue
		return false, nil
	}
	return err == nil && q.Topic == "" && (q.DeadLetter == dead || to == dead), err
}

// The prefixes of settings that mean nothing to the brokers. Users and front ends keep with a topic what they like.
const (
	TagPrefix = "tag." // of users
	SQSPrefix = "sqs." // of the front end for Amazon SQS
	// PubSubPrefix is for settings of groups, of the front end for Google Pub/Sub.
	PubSubPrefix = "pubsub."
	// PushEndpoint is the one that has brokers send messages to a URL.
	PushEndpoint = PubSubPrefix + "push.endpoint"
)

// EndpointShown is the value of PushEndpoint for logs: its scheme and host. Secrets are often in the user, the path or
// the query.
func EndpointShown(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return "(no URL)"
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host}).String()
}

// NoteBytesMax bounds the value of a note.
const NoteBytesMax = 1024

// SQSFIFO is a note that the queues themselves read. If it is "true", the keys of a queue with an order take
// turns as the groups of a FIFO queue of SQS do.
const SQSFIFO = SQSPrefix + "FifoQueue"

// SQSDropAfter is the other note that the queues read: a MessageRetentionPeriod that a client of SQS has asked for. The
// queue drops older messages, without dead letters. Subscriptions keep theirs, and queue.expire.ms goes first.
const SQSDropAfter = SQSPrefix + "DropAfterSeconds"

// SubscriptionDetached is the setting of a subscription that is there, and gets nothing any more.
const SubscriptionDetached = PubSubPrefix + "detached"

// SubscriptionDeleting is the value of SubscriptionDetached while a subscription is being deleted.
const SubscriptionDeleting = "deleting"

// SubscriptionSaved is the setting of a subscription from which nobody receives: it is a saved position. Its value is
// when it ends, in Unix ms.
const SubscriptionSaved = PubSubPrefix + "expire.time.ms"

// Message is what is sent. With a record.DueHeader, it is given out later.
type Message struct {
	Key     []byte // messages with the same key are in one partition
	Value   []byte
	Headers []record.HeaderField
}

// The keys of the headers that brokers write into dead letters begin with one of these.
const (
	DeadHeaders      = "flotilla-dead-"
	ShareDeadHeaders = "__dlq.errors." // Kafka's, for share groups (KIP-1191)
)

// IsDeadLetterHeader says whether brokers write a header into dead letters. They go by these headers to keep a dead
// letter from going round in circles.
func IsDeadLetterHeader(key string) bool {
	return strings.HasPrefix(key, DeadHeaders) || strings.HasPrefix(key, ShareDeadHeaders)
}

// SentMessage is where a message is.
type SentMessage struct {
	Partition int32
	Offset    record.Offset
	Err       error // then it is not known to be there
}

// ReceiveRequest asks for messages.
type ReceiveRequest struct {
	QueueRef
	Max      int           // 1 to MaxReceive
	MaxBytes int           // no more messages are given once there are so many bytes; 0: 1 MiB
	Wait     time.Duration // for the first message
	Lock     time.Duration // for how long nobody else gets them; 0: the queue's queue.lock.ms; at most MaxLock
	// Subscribed: the subscription has a topic of its own, or else was deleted (CodeUnknownGroup). Other subscriptions
	// begin when they are first heard of.
	Subscribed bool
	// Worker is who gets the messages, for those who look at the queue. Front ends leave it empty.
	Worker string
	// OneOfKey is for those who work on several messages at the same time: in a queue with an order, they get the next one
	// with the same key when this one is settled, and not together with it.
	OneOfKey bool
	// Sweep has a leader that gives out nothing write its dead letters before it answers, and not within a second.
	Sweep bool
	// Fit stops before a message that would exceed MaxBytes. A message that is larger than MaxBytes comes alone.
	Fit bool
}

const (
	// MaxReceive is the most messages of one request.
	MaxReceive = 1000
	// MaxLock is the longest lock.
	MaxLock = 12 * time.Hour
)

// MessageTokenBytes is the length of a MessageToken.
const MessageTokenBytes = 16

// MessageToken stands for one delivery of a message.
type MessageToken []byte

// Delivery is a message that a worker has, or that BrowseMessages shows.
type Delivery struct {
	Token     MessageToken
	Partition int32
	record.Record
	Count  int       // how often it was given out, this time included
	First  time.Time // when that was the first time
	Until  time.Time // the end of the lock
	Locked bool      // somebody has it
	Worker string    // who that is; empty: that is not known, as the message was given out by another leader
}

// SettleVerb is what a worker says about a message.
type SettleVerb uint8

// The verbs.
const (
	// SettleAccept: the work is done. Nobody gets the message again.
	SettleAccept SettleVerb = iota + 1
	// SettleRelease: others may have it after Delay.
	SettleRelease
	// SettleReject: nobody can do it. It goes to the queue's dead-letter topic, if there is one.
	SettleReject
	// SettleExtend: the worker needs it for Lock from now on.
	SettleExtend
	// SettleReturn is SettleRelease of a message that no worker has seen. It does not count as a delivery.
	SettleReturn
)

// Settlement is about one delivery.
type Settlement struct {
	Token MessageToken
	Verb  SettleVerb
	// Delay of SettleRelease. Below 0: as the queue's settings say for so many deliveries.
	Delay  time.Duration
	Lock   time.Duration // of SettleExtend; 0: the queue's queue.lock.ms
	Reason string        // of SettleReject
	// InTurn is for SettleAccept, in a queue with an order: the message comes again if one before it does that has the
	// same key. So messages of a key are always worked on in order. With Strict, it is refused while such a message
	// is not settled (CodePolicyViolation), and can be said again.
	InTurn bool
	// Strict: CodeLockLost if the lock has ended. Else it counts unless somebody else got the message.
	Strict bool
	// Again is for a Strict SettleAccept that may have been said before: it counts if the message is settled already.
	Again bool
}

// returnTimeout bounds ReturnMessages.
const returnTimeout = 10 * time.Second

// ReturnMessages settles messages that no client has seen with SettleReturn, even if ctx is done. If that fails, the
// messages become available when their locks expire.
func ReturnMessages(ctx context.Context, b Queues, queue QueueRef, messages []Delivery) {
	if len(messages) == 0 {
		return
	}
	list := make([]Settlement, len(messages))
	for i := range messages {
		list[i] = Settlement{Token: messages[i].Token, Verb: SettleReturn}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), returnTimeout)
	defer cancel()
	_, _ = b.SettleMessages(ctx, queue, list)
}

// QueueCounts say how much there is in a queue.
type QueueCounts struct {
	Ready   int64 // to be received now
	Locked  int64 // workers have them
	Waiting int64 // released, for another try
	Later   int64 // not due yet
	Dead    int64 // given out too often, and on their way to the dead-letter topic
	// Oldest is the timestamp of the oldest message that is not settled; zero: there is none.
	Oldest time.Time
}

// BrowseRequest asks for messages that are not settled, partition by partition, in the order of the log.
type BrowseRequest struct {
	QueueRef
	Partition int32 // -1: all
	From      record.Offset
	Max       int // of each partition
}
