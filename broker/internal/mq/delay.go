package mq

import (
	"math"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A delayed-message exchange follows the bindings that it has when a message is due. Routing stops at the exchange, and
// stores the message with a Hold in the DelayQueue of the virtual host. That queue works like SchedulerQueue: the
// message expires there when it is due, and dead-lettering resumes its routing. This needs feature.DelayedRouting.

const (
	// DelayQueue holds the messages of delayed-message exchanges. ACLs let only super users write to it.
	DelayQueue = destination.DelayQueue
	// DelayHeader is the message header with the delay, in milliseconds.
	DelayHeader = "x-delay"

	// holdHeader is the record header that stores a Hold:
	//
	//	flags (1) | exchange (short string)
	holdHeader = "amqp:hold"

	holdUsesCC, holdDeniesTopics = 1, 2
)

// Hold says how the routing of a delayed message goes on.
type Hold struct {
	Exchange string
	// UsesCC says that the keys in the header CC count. A dead letter keeps that header when its keys are replaced.
	UsesCC bool
	// DeniesTopics says that an ACL forbids the publisher to reach TopicExchange with the message.
	DeniesTopics bool
}

// Header returns the stored form.
func (h *Hold) Header() record.HeaderField {
	var flags byte
	if h.UsesCC {
		flags |= holdUsesCC
	}
	if h.DeniesTopics {
		flags |= holdDeniesTopics
	}
	return record.HeaderField{Key: holdHeader, Value: AppendShort([]byte{flags}, h.Exchange)}
}

// storedHold returns nil unless the record has a valid holdHeader.
func storedHold(r *record.Record) *Hold {
	value, _ := r.Header(holdHeader)
	reader := Reader{Rest: value}
	flags, exchange := reader.Uint8(), reader.Short()
	if reader.Err != nil {
		return nil
	}
	return &Hold{Exchange: exchange, UsesCC: flags&holdUsesCC != 0, DeniesTopics: flags&holdDeniesTopics != 0}
}

// RequestedDelay reads DelayHeader. An invalid value is no delay.
func (m *Message) RequestedDelay() time.Duration {
	value := m.Headers[DelayHeader]
	if value == nil {
		return 0
	}
	ms, err := strconv.ParseFloat(string(Text(value)), 64)
	if err == nil && ms > 0 && ms <= math.MaxUint32 {
		return time.Duration(ms) * time.Millisecond
	}
	return 0
}

// DeniesTopics reports whether an ACL forbids the message to reach TopicExchange through other exchanges.
func (p *Publish) DeniesTopics() bool { return p.deniedViaTopics != nil }
