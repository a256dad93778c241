package history

import "time"

// Queue is a partition whose records are messages.
type Queue struct {
	Partition Partition
	// MostDeliveries is after how many a message goes to the dead-letter topic; 0: never.
	MostDeliveries int
	// Order: messages with the same key are given out in the order of the log.
	Order bool
	// Calm is when the faults were over: workers wait for messages from then on, and nothing keeps them. 0: never.
	Calm time.Duration
	// Drained: at the end of the run nothing was left in it.
	Drained bool
}

// Delivery is a message that a worker got. Its Span is that of the call.
type Delivery struct {
	Span
	Partition Partition
	Offset    int64
	Value     string
	Worker    string
	Count     int           // how often the message was given out, as the worker was told
	Lock      time.Duration // for which nobody else may get it
}

// Settlement is what a worker said about a message.
type Settlement struct {
	Span
	Partition Partition
	Offset    int64
	Count     int // of the delivery
	Verb      Verb
	Lock      time.Duration // of Extend, from some moment in the Span on
	Outcome   Outcome
	Value     string // of the message, if this is its dead letter
}

// Purge is a call that ends all messages of a queue.
type Purge struct {
	Span
	Topic   string
	Outcome Outcome // OK or Unknown
}

// Verb is what a worker says about a message.
type Verb uint8

// The verbs.
const (
	Accept  Verb = iota + 1
	Release      // others may get it
	Reject       // it goes to the dead-letter topic
	Extend       // the worker needs it for longer
)
