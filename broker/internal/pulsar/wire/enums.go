package wire

// Code is a ServerError.
type Code int32

// The codes that the broker sends.
const (
	UnknownError         Code = 0
	MetadataError        Code = 1
	PersistenceError     Code = 2
	AuthenticationError  Code = 3
	AuthorizationError   Code = 4
	ConsumerBusy         Code = 5
	ServiceNotReady      Code = 6
	BacklogHeld          Code = 7 // ProducerBlockedQuotaExceededError
	BacklogExceeded      Code = 8 // ProducerBlockedQuotaExceededException
	ChecksumError        Code = 9
	UnsupportedVersion   Code = 10
	TopicNotFound        Code = 11
	SubscriptionNotFound Code = 12
	ConsumerNotFound     Code = 13
	TooManyRequests      Code = 14
	ProducerBusy         Code = 16
	InvalidTopicName     Code = 17
	IncompatibleSchema   Code = 18
	ConsumerAssignError  Code = 19
	CoordinatorNotFound  Code = 20
	InvalidTxnStatus     Code = 21
	NotAllowed           Code = 22
	TransactionConflict  Code = 23
	TransactionNotFound  Code = 24
	ProducerFenced       Code = 25
)

// AccessMode says whether a producer shares its topic.
type AccessMode uint32

// The access modes.
const (
	Shared AccessMode = iota
	Exclusive
	WaitForExclusive
	ExclusiveWithFencing
)

// Values of LookupResponse.Outcome.
const (
	LookupRedirect = 0
	LookupConnect  = 1
	LookupFailed   = 2
)

// Values of GetTopics.Mode. Any other selects all topics.
const (
	Persistent    = 0
	NonPersistent = 1
)

// AutoConsume is the Schema.Type of a consumer that accepts any schema.
const AutoConsume = 21

// NoRequest is the request ID of a command that the broker initiates.
const NoRequest = ^uint64(0)
