// Package mqtt is the contract between the MQTT front end and the cluster. Package sessions implements it.
package mqtt

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

const (
	// StateTopic replicates sessions, wills, shared subscriptions and retained messages.
	StateTopic = "__flotilla_mqtt"
	// DefaultTopic stores the messages that no rule matches. A tenant's first connection creates it.
	DefaultTopic = "mqtt"
	// FiltersSetting is the topic setting that lists, with commas, the filters whose messages the topic stores.
	FiltersSetting = ops.FiltersSetting
	// MaxSubscriptionsSetting, SessionExpirySetting and BridgeSetting are settings of the cluster.
	MaxSubscriptionsSetting = "mqtt.max.subscriptions"
	SessionExpirySetting    = "mqtt.session.expiry.ms"
	BridgeSetting           = "mqtt.amq.topic.enable"

	// NeverExpires is the expiry interval of a persistent MQTT 3.1.1 session.
	NeverExpires = math.MaxUint32

	// MaxClientID, MaxFilter and MaxWill are in bytes.
	MaxClientID = 256
	MaxFilter   = 1024
	MaxWill     = 64 << 10
	// MaxMessage is the size in bytes up to which every kind of message is accepted, unless its topic sets a limit.
	MaxMessage = 4 << 20
	// RecordOverhead is how many bytes a message's record batch can have beyond its packet.
	RecordOverhead = 16 << 10
	// DefaultMaxSubscriptions is per session.
	DefaultMaxSubscriptions = 10_000
	// MaxInFlight bounds a session's unacknowledged messages in each direction.
	MaxInFlight = 1024
	// MaxUnreleased bounds the messages that await a client's PUBREL. It exceeds MaxInFlight, because MQTT 3.1.1 cannot
	// tell a client that limit.
	MaxUnreleased = 16 * MaxInFlight
)

// Errors that have an MQTT reason code. Test for them with errors.Is. All others have an api.Code.
var (
	ErrTakenOver   = errors.New("another connection took over the session")
	ErrUnavailable = errors.New("this broker lost contact with the MQTT coordinator")
	ErrLimit       = errors.New("an MQTT limit was reached")
)

// ErrQueueRefused says that a message is stored for MQTT's subscribers, and that a queue behind amq.topic has refused
// it. A client that cannot be told so gets an ordinary acknowledgement.
var ErrQueueRefused = errors.New("a queue that is bound to amq.topic refused the message")

// ErrNotOwner refuses a connection whose client ID is in use.
var ErrNotOwner = api.Errorf(api.CodeClusterNotAuthorized, "the client ID belongs to a session of another user")

// ErrMirrored refuses a connection whose session is in use in another cluster.
var ErrMirrored = api.Errorf(api.CodeCoordinatorNotAvailable,
	"the session follows a mirror: connect to the mirror's source, or promote the mirror")

// Property is a user property.
type Property struct{ Name, Value string }

// Message is an application message. It is shared, and must not change once it has been passed on.
type Message struct {
	Topic   string
	Payload []byte
	QoS     byte
	Retain  bool
	// UTF8 is the payload format indicator.
	UTF8 bool
	// Expires says that Expiry, in seconds from Time, applies.
	Expires                    bool
	Expiry                     uint32
	ContentType, ResponseTopic string
	CorrelationData            []byte
	Properties                 []Property

	// Time and ClientID say when and by whom the message was published. The session sets them.
	Time     time.Time
	ClientID string
}

// Size returns the bytes in the message's fields.
func (m *Message) Size() int {
	n := len(m.Topic) + len(m.Payload) + len(m.ContentType) + len(m.ResponseTopic) + len(m.CorrelationData)
	for _, p := range m.Properties {
		n += len(p.Name) + len(p.Value) + 5
	}
	return n
}

// ExpiresMs returns when the message expires, in Unix time, or 0 if it does not.
func (m *Message) ExpiresMs() int64 {
	if !m.Expires {
		return 0
	}
	return m.Time.UnixMilli() + 1000*int64(m.Expiry)
}

// ConnectRequest opens or resumes a session.
type ConnectRequest struct {
	// ClientID is not empty.
	ClientID   string
	CleanStart bool
	// Expiry is how many seconds the session outlasts the connection.
	Expiry uint32
	// Will may be nil. WillDelay is in seconds.
	Will      *Message
	WillDelay uint32
	// ReceiveMaximum bounds unacknowledged deliveries. 0 means MaxInFlight.
	ReceiveMaximum int
	// Wake says that Session.Next has a result. It may be called under a lock, and before Connect returns. It must
	// neither block nor call the session.
	Wake func()
	// Yield says that another connection waits for the session. The caller passes on what the client has already sent,
	// and then calls Close. Yield is called at most once, under the same rules as Wake.
	Yield func()

	// User and Permissions are set by the broker's interceptors. Without Permissions, everything is allowed.
	User        string
	Permissions Permissions
	// SuperUser, which the interceptors also set, lets a clean start delete the session of another user.
	SuperUser bool
	// Producer, which the interceptors also set, counts each message for the topic that stores it.
	Producer ops.Producer
}

// SetProducer implements ops.Producing.
func (r *ConnectRequest) SetProducer(p ops.Producer) { r.Producer = p }

// Permissions applies the current ACLs to one connection.
type Permissions interface {
	// Bind returns permissions that ask named whether NamedPrefix names Flotilla topics yet. It refuses a client that
	// can use no topic at present.
	Bind(named func() bool) (Permissions, error)
	Publish(topic string) error
	// Subscribe takes the share name, which may be empty, and the filter without it.
	Subscribe(share, filter string) error
	Receive(topic string) bool
	// Route reports whether the client may write to a routing key of amq.topic.
	Route(key string) bool
}

// Subscription is a valid topic filter, which may begin with $share/NAME/, and its options.
type Subscription struct {
	Filter                     string
	QoS                        byte
	NoLocal, RetainAsPublished bool
	RetainHandling             byte
	// ID is the subscription identifier, or 0.
	ID uint32
}

// Delivery is a PUBLISH for the client or, if Message is nil, a PUBREL.
type Delivery struct {
	Message     *Message
	PacketID    uint16
	QoS         byte
	Retain, Dup bool
	// Expiry is what remains of the message's expiry interval.
	Expiry          uint32
	SubscriptionIDs []uint32
}

// Disconnect says how a connection ended. The zero value is a lost connection.
type Disconnect struct {
	DiscardWill bool
	// Expiry, unless it is nil, replaces the session's expiry interval.
	Expiry *uint32
}

// Session is one connection's use of a session. One goroutine at a time calls Next, and one the other methods.
// Acknowledge may be called by both. Callbacks run once, in any order, possibly within the call, and must not block.
type Session interface {
	// Present reports whether an earlier session was resumed.
	Present() bool
	// Admitted reports whether the ACLs still allow the client some topic. Callbacks may call it.
	Admitted() bool
	// Subscribed reports whether the session has a subscription. Any goroutine may call it.
	Subscribed() bool
	// MaxMessage returns the size of the largest message that one of the tenant's topics accepts.
	MaxMessage() int
	// Counters returns the counters of the tenant, to which the caller adds the connection's traffic.
	Counters() *Counters
	// Publish stores a message, in call order, and calls done when a quorum has it. With QoS 2, it ignores a packet ID
	// that has not been released. It takes over m, and the caller accounts for its memory until done.
	Publish(m *Message, packetID uint16, done func(error))
	// Release handles a PUBREL. Send PUBCOMP after done.
	Release(packetID uint16, done func(found bool, err error))
	// Subscribe returns an error or nil for each subscription, which is granted the QoS that it asks for.
	Subscribe(ctx context.Context, subs []Subscription) ([]error, error)
	// Unsubscribe reports for each filter whether the session had it.
	Unsubscribe(ctx context.Context, filters []string) ([]bool, error)
	// Next returns packets to send, in order. Call it after CONNACK and after each Wake, until it returns none. It may
	// wait for a quorum, but never for a message. An error ends the connection. If ctx has a memlimit.Gate, Next enters
	// it only for a message above SmallBatch, and otherwise returns no more than that.
	Next(ctx context.Context) ([]Delivery, error)
	// DeliveredQoS returns the QoS of the unfinished delivery with a packet ID, or 0.
	DeliveredQoS(packetID uint16) byte
	// Received handles a successful PUBREC. Next then returns the PUBREL, unless the packet ID is unknown.
	Received(packetID uint16) (found bool)
	// Acknowledge ends a delivery: on PUBACK, PUBCOMP or a PUBREC with an error, or if it is too large to send.
	Acknowledge(packetID uint16)
	// Close must be called once. It does not block, and earlier publications still complete.
	Close(Disconnect)
}

// SmallBatch is the memory of the deliveries that a connection may send without a reservation.
const SmallBatch = 16 << 10

// ErrNoMemory says that a message above SmallBatch got no reservation in time. The client should connect again.
var ErrNoMemory error = api.Errorf(api.CodeThrottled, "the broker is temporarily short of memory for large messages")
