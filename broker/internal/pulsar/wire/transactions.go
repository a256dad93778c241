package wire

// The ID of a transaction has two halves. Most is the number of its coordinator.

// CoordinatorConnect asks whether a broker serves a transaction coordinator.
type CoordinatorConnect struct {
	RequestID   uint64 `pb:"1!"`
	Coordinator uint64 `pb:"2!"`
}

// CoordinatorConnected answers CoordinatorConnect.
type CoordinatorConnected struct {
	RequestID uint64 `pb:"1!"`
	Code      *Code  `pb:"2"`
	Message   string `pb:"3"`
}

// NewTxn begins a transaction.
type NewTxn struct {
	RequestID uint64 `pb:"1!"`
	TimeoutMs uint64 `pb:"2"` // the protocol's name for it says seconds
	// Coordinator must be the response's Most, even with an error: Java's client finds the request by it.
	Coordinator uint64 `pb:"3"`
}

// AddPartitionToTxn precedes a transaction's first send to a partition. The broker does not need the topics' names.
type AddPartitionToTxn struct {
	RequestID uint64 `pb:"1!"`
	Least     uint64 `pb:"2"`
	Most      uint64 `pb:"3"`
}

// AddSubscriptionToTxn precedes a transaction's first acknowledgement in a subscription.
type AddSubscriptionToTxn AddPartitionToTxn

// EndTxn commits or aborts a transaction.
type EndTxn struct {
	RequestID uint64 `pb:"1!"`
	Least     uint64 `pb:"2"`
	Most      uint64 `pb:"3"`
	Action    *int32 `pb:"4"`
}

// Values of EndTxn.Action.
const (
	Commit = 0
	Abort  = 1
)

// TxnResponse has the fields of all responses about one transaction. Java's client requires the ID even with an error.
type TxnResponse struct {
	RequestID uint64 `pb:"1!"`
	Least     uint64 `pb:"2!"`
	Most      uint64 `pb:"3!"`
	Code      *Code  `pb:"4"`
	Message   string `pb:"5"`
}

// The responses to NewTxn, AddPartitionToTxn, AddSubscriptionToTxn and EndTxn.
type (
	NewTxnResponse               TxnResponse
	AddPartitionToTxnResponse    TxnResponse
	AddSubscriptionToTxnResponse TxnResponse
	EndTxnResponse               TxnResponse
)
