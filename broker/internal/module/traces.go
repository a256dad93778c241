package module

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
)

// MessageQuery asks a ReaderSource how far some of its readers are with one message.
type MessageQuery struct {
	Topic     *metadata.Topic
	Partition int32
	Offset    record.Offset
	// Record is nil if the log no longer has the message.
	Record *record.Record
	// Readers have their kind and name, and the source fills in the rest. One without a state counts as unknown.
	Readers []*Traced
}

// TopicPartition returns the message's partition.
func (q MessageQuery) TopicPartition() api.TopicPartition {
	return api.TopicPartition{Topic: q.Topic.Name, Partition: q.Partition}
}

// Traced is the progress of one reader, with what the later steps of a trace need.
type Traced struct {
	readers.Progress
	// Pinned says that an AMQP, JMS or STOMP consumer holds the message. Turn identifies that delivery.
	Pinned bool
	Turn   uint16
	// Searches lists where the dead letter of a message that is done would be.
	Searches []DeadLetterSearch
	// Unsearchable says that the dead letter may also be in a place that Searches lacks.
	Unsearchable bool
}

// Set sets the state and its reason.
func (t *Traced) Set(state readers.State, reason string) { t.State, t.Reason = state, reason }

// DeadLetterSearch recognizes the dead letter of one message in one topic.
type DeadLetterSearch struct {
	Topic string
	// Match returns why a message was dead-lettered, and whether r is its dead letter.
	Match func(r *record.Record) (cause string, ok bool)
	// Ambiguous says that Match also accepts the dead letters of other messages with the same content.
	Ambiguous bool
}

// Lock is one delivery of a message.
type Lock struct {
	Partition int32
	Offset    record.Offset
	Turn      uint16
}

// Dispatcher is the module that delivers the messages of queues to AMQP, JMS and STOMP consumers.
type Dispatcher interface {
	// CompleteTrace adds the holders and the dead-letter routes to queues and subscriptions that have their states.
	CompleteTrace(context.Context, MessageQuery) error
	// Holders returns one element for each lock of a queue or subscription. It is zero if no consumer was found.
	Holders(context.Context, api.QueueRef, []Lock) ([]readers.Holder, error)
}

// ProgressFields describes the state of a message between brokers, without its dead letter.
func ProgressFields(f *calls.Fields, p *readers.Progress) {
	calls.String(f, &p.Kind)
	calls.String(f, &p.Name)
	calls.String(f, &p.State)
	calls.String(f, &p.Reason)
	calls.Int(f, &p.UntilMs)
	calls.Int(f, &p.Deliveries)
	calls.Part(f, &p.Holder, HolderFields)
}

// HolderFields describes a holder between brokers.
func HolderFields(f *calls.Fields, h *readers.Holder) {
	calls.String(f, &h.Consumer)
	calls.String(f, &h.User)
	calls.String(f, &h.Address)
	calls.Int(f, &h.SinceMs)
}
