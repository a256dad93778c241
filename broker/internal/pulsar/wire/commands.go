package wire

import "reflect"

var commands = map[Type]reflect.Type{
	2:  reflect.TypeFor[Connect](),
	3:  reflect.TypeFor[Connected](),
	4:  reflect.TypeFor[Subscribe](),
	5:  reflect.TypeFor[Producer](),
	6:  reflect.TypeFor[Send](),
	7:  reflect.TypeFor[SendReceipt](),
	8:  reflect.TypeFor[SendError](),
	9:  reflect.TypeFor[Message](),
	10: reflect.TypeFor[Ack](),
	11: reflect.TypeFor[Flow](),
	12: reflect.TypeFor[Unsubscribe](),
	13: reflect.TypeFor[Success](),
	14: reflect.TypeFor[Error](),
	15: reflect.TypeFor[CloseProducer](),
	16: reflect.TypeFor[CloseConsumer](),
	17: reflect.TypeFor[ProducerSuccess](),
	18: reflect.TypeFor[Ping](),
	19: reflect.TypeFor[Pong](),
	20: reflect.TypeFor[Redeliver](),
	21: reflect.TypeFor[Partitions](),
	22: reflect.TypeFor[PartitionsResponse](),
	23: reflect.TypeFor[Lookup](),
	24: reflect.TypeFor[LookupResponse](),
	25: reflect.TypeFor[ConsumerStats](),
	26: reflect.TypeFor[ConsumerStatsResponse](),
	28: reflect.TypeFor[Seek](),
	29: reflect.TypeFor[GetLastID](),
	30: reflect.TypeFor[GetLastIDResponse](),
	31: reflect.TypeFor[ActiveConsumerChange](),
	32: reflect.TypeFor[GetTopics](),
	33: reflect.TypeFor[GetTopicsResponse](),
	34: reflect.TypeFor[GetSchema](),
	35: reflect.TypeFor[GetSchemaResponse](),
	38: reflect.TypeFor[AckResponse](),
	39: reflect.TypeFor[AddSchema](),
	40: reflect.TypeFor[AddSchemaResponse](),
	50: reflect.TypeFor[NewTxn](),
	51: reflect.TypeFor[NewTxnResponse](),
	52: reflect.TypeFor[AddPartitionToTxn](),
	53: reflect.TypeFor[AddPartitionToTxnResponse](),
	54: reflect.TypeFor[AddSubscriptionToTxn](),
	55: reflect.TypeFor[AddSubscriptionToTxnResponse](),
	56: reflect.TypeFor[EndTxn](),
	57: reflect.TypeFor[EndTxnResponse](),
	62: reflect.TypeFor[CoordinatorConnect](),
	63: reflect.TypeFor[CoordinatorConnected](),
	64: reflect.TypeFor[WatchTopics](),
	65: reflect.TypeFor[WatchTopicsSuccess](),
	66: reflect.TypeFor[WatchTopicsUpdate](),
	67: reflect.TypeFor[CloseWatcher](),
}

// Connect is a client's first command.
type Connect struct {
	ClientVersion     string `pb:"1!"`
	AuthData          []byte `pb:"3"`
	ProtocolVersion   int32  `pb:"4"`
	AuthMethod        string `pb:"5"`
	OriginalPrincipal string `pb:"7"`
}

// Connected accepts a Connect.
type Connected struct {
	ServerVersion   string   `pb:"1!"`
	ProtocolVersion int32    `pb:"2"`
	MaxMessageSize  int32    `pb:"3"`
	Features        Features `pb:"4"`
}

// Features lists optional abilities of the broker.
type Features struct {
	TopicWatchers           bool `pb:"4"`
	MetadataWithoutCreation bool `pb:"5"`
}

// Subscribe creates a consumer.
type Subscribe struct {
	Topic           string     `pb:"1!"`
	Subscription    string     `pb:"2!"`
	Type            int32      `pb:"3!"`
	ConsumerID      uint64     `pb:"4!"`
	RequestID       uint64     `pb:"5!"`
	Name            string     `pb:"6"`
	Priority        int32      `pb:"7"`
	Durable         *bool      `pb:"8"` // default true
	Start           *MessageID `pb:"9"`
	Metadata        []Property `pb:"10"`
	ReadCompacted   bool       `pb:"11"`
	Schema          *Schema    `pb:"12"`
	Earliest        bool       `pb:"13"`
	CreateTopic     *bool      `pb:"15"` // default true
	RollbackSeconds uint64     `pb:"16"`
	KeyShared       KeyShared  `pb:"17"`
	Properties      []Property `pb:"18"`
	Epoch           *uint64    `pb:"19"`
}

// KeyShared says how a consumer gets its keys.
type KeyShared struct {
	Sticky     bool    `pb:"1!"`
	Ranges     []Range `pb:"3"`
	OutOfOrder bool    `pb:"4"`
}

// Range is a range of key hashes.
type Range struct {
	Start int32 `pb:"1!"`
	End   int32 `pb:"2!"`
}

// Producer creates a producer.
type Producer struct {
	Topic               string     `pb:"1!"`
	ProducerID          uint64     `pb:"2!"`
	RequestID           uint64     `pb:"3!"`
	Name                string     `pb:"4"`
	Metadata            []Property `pb:"6"`
	Schema              *Schema    `pb:"7"`
	Epoch               uint64     `pb:"8"` // counts reconnections
	UserNamed           *bool      `pb:"9"` // default true
	Mode                AccessMode `pb:"10"`
	TopicEpoch          *int64     `pb:"11"`
	InitialSubscription string     `pb:"13"`
}

// Send publishes an entry.
type Send struct {
	ProducerID      uint64  `pb:"1!"`
	Sequence        int64   `pb:"2!"`
	TxnLeast        *uint64 `pb:"4"`
	TxnMost         *uint64 `pb:"5"`
	HighestSequence int64   `pb:"6"`
}

// SendReceipt confirms a Send.
type SendReceipt struct {
	ProducerID      uint64    `pb:"1!"`
	Sequence        int64     `pb:"2!"`
	ID              MessageID `pb:"3"`
	HighestSequence int64     `pb:"4"`
}

// SendError refuses a Send.
type SendError struct {
	ProducerID uint64 `pb:"1!"`
	Sequence   int64  `pb:"2!"`
	Code       Code   `pb:"3!"`
	Message    string `pb:"4!"`
}

// Message delivers an entry.
type Message struct {
	ConsumerID   uint64    `pb:"1!"`
	ID           MessageID `pb:"2!"`
	Redeliveries uint32    `pb:"3"`
	AckSet       []int64   `pb:"4"`
	Epoch        *uint64   `pb:"5"`
}

// Ack acknowledges messages.
type Ack struct {
	ConsumerID uint64      `pb:"1!"`
	Cumulative bool        `pb:"2!"`
	IDs        []MessageID `pb:"3"`
	TxnLeast   *uint64     `pb:"6"`
	TxnMost    *uint64     `pb:"7"`
	RequestID  *uint64     `pb:"8"`
}

// Flow permits more deliveries.
type Flow struct {
	ConsumerID uint64 `pb:"1!"`
	Permits    uint32 `pb:"2!"`
}

// Unsubscribe deletes a subscription.
type Unsubscribe struct {
	ConsumerID uint64 `pb:"1!"`
	RequestID  uint64 `pb:"2!"`
	Force      bool   `pb:"3"`
}

// Success answers a request that has no result.
type Success struct {
	RequestID uint64 `pb:"1!"`
}

// Error refuses a request.
type Error struct {
	RequestID uint64 `pb:"1!"`
	Code      Code   `pb:"2!"`
	Message   string `pb:"3!"`
}

// CloseProducer ends a producer. From the broker, it makes the client reconnect.
type CloseProducer struct {
	ProducerID uint64 `pb:"1!"`
	RequestID  uint64 `pb:"2!"`
}

// CloseConsumer ends a consumer. From the broker, it makes the client reconnect.
type CloseConsumer struct {
	ConsumerID uint64 `pb:"1!"`
	RequestID  uint64 `pb:"2!"`
}

// ProducerSuccess accepts a Producer.
type ProducerSuccess struct {
	RequestID     uint64 `pb:"1!"`
	Name          string `pb:"2!"`
	LastSequence  int64  `pb:"3!"`
	SchemaVersion []byte `pb:"4!"`
	TopicEpoch    *int64 `pb:"5"`
	Ready         bool   `pb:"6!"`
}

// Ping asks for a Pong.
type Ping struct{}

// Pong answers a Ping.
type Pong struct{}

// Redeliver returns unacknowledged messages.
type Redeliver struct {
	ConsumerID uint64      `pb:"1!"`
	IDs        []MessageID `pb:"2"`
	Epoch      uint64      `pb:"3"`
}

// Partitions asks for a topic's number of partitions.
type Partitions struct {
	Topic       string `pb:"1!"`
	RequestID   uint64 `pb:"2!"`
	CreateTopic *bool  `pb:"6"` // default true
}

// PartitionsResponse answers Partitions.
type PartitionsResponse struct {
	Partitions uint32 `pb:"1!"`
	RequestID  uint64 `pb:"2!"`
	Failed     bool   `pb:"3!"`
	Code       *Code  `pb:"4"`
	Message    string `pb:"5"`
}

// Lookup asks for a topic's broker.
type Lookup struct {
	Topic         string `pb:"1!"`
	RequestID     uint64 `pb:"2!"`
	Authoritative bool   `pb:"3"` // the client follows a redirect
}

// LookupResponse answers a Lookup.
type LookupResponse struct {
	URL           string `pb:"1"`
	TLSURL        string `pb:"2"`
	Outcome       int32  `pb:"3!"`
	RequestID     uint64 `pb:"4!"`
	Authoritative bool   `pb:"5"`
	Code          *Code  `pb:"6"`
	Message       string `pb:"7"`
}

// ConsumerStats asks for a consumer's counters.
type ConsumerStats struct {
	RequestID  uint64 `pb:"1!"`
	ConsumerID uint64 `pb:"4!"`
}

// ConsumerStatsResponse answers ConsumerStats.
type ConsumerStatsResponse struct {
	RequestID uint64 `pb:"1!"`
	Code      *Code  `pb:"2"`
	Message   string `pb:"3"`
	Name      string `pb:"7"`
	Permits   int64  `pb:"8"`
	Unacked   int64  `pb:"9"`
	Blocked   bool   `pb:"10"`
	Address   string `pb:"11"`
	Since     string `pb:"12"`
	Type      string `pb:"13"`
	Backlog   int64  `pb:"15"`

	RateOut       float64 `pb:"4"`
	ThroughputOut float64 `pb:"5"`
	RateRedeliver float64 `pb:"6"`
	RateExpired   float64 `pb:"14"`
	AckRate       float64 `pb:"16"`
}

// Seek moves a subscription.
type Seek struct {
	ConsumerID  uint64     `pb:"1!"`
	RequestID   uint64     `pb:"2!"`
	ID          *MessageID `pb:"3"`
	PublishTime *int64     `pb:"4"`
}

// GetLastID asks for the ID of a topic's last message.
type GetLastID struct {
	ConsumerID uint64 `pb:"1!"`
	RequestID  uint64 `pb:"2!"`
}

// GetLastIDResponse answers GetLastID.
type GetLastIDResponse struct {
	ID         MessageID `pb:"1!"`
	RequestID  uint64    `pb:"2!"`
	MarkDelete MessageID `pb:"3"`
}

// ActiveConsumerChange tells a Failover consumer its role.
type ActiveConsumerChange struct {
	ConsumerID uint64 `pb:"1!"`
	Active     bool   `pb:"2!"`
}

// GetTopics lists a namespace.
type GetTopics struct {
	RequestID uint64 `pb:"1!"`
	Namespace string `pb:"2!"`
	Mode      int32  `pb:"3"`
}

// GetTopicsResponse answers GetTopics.
type GetTopicsResponse struct {
	RequestID uint64   `pb:"1!"`
	Topics    []string `pb:"2"`
}

// GetSchema asks for a version of a topic's schema, or for the latest.
type GetSchema struct {
	RequestID uint64 `pb:"1!"`
	Topic     string `pb:"2!"`
	Version   []byte `pb:"3"`
}

// GetSchemaResponse answers GetSchema.
type GetSchemaResponse struct {
	RequestID uint64  `pb:"1!"`
	Code      *Code   `pb:"2"`
	Message   string  `pb:"3"`
	Schema    *Schema `pb:"4"`
	Version   []byte  `pb:"5"`
}

// AckResponse answers an Ack that has a request ID.
type AckResponse struct {
	ConsumerID uint64 `pb:"1!"`
	Code       *Code  `pb:"4"`
	Message    string `pb:"5"`
	RequestID  uint64 `pb:"6!"`
}

// AddSchema finds or registers a schema.
type AddSchema struct {
	RequestID uint64 `pb:"1!"`
	Topic     string `pb:"2!"`
	Schema    Schema `pb:"3!"`
}

// AddSchemaResponse answers AddSchema.
type AddSchemaResponse struct {
	RequestID uint64 `pb:"1!"`
	Code      *Code  `pb:"2"`
	Message   string `pb:"3"`
	Version   []byte `pb:"4"`
}
