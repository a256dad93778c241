package mq

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The arguments of a binding that restrict the messages that it routes.
const (
	// SelectorArgument is a selector that messages must match.
	SelectorArgument = "x-flotilla-selector"
	// NoLocalArgument excludes the messages with this JMS.Origin.
	NoLocalArgument = "x-flotilla-no-local"
)

// OriginIdentifier is the name of JMS.Origin in a selector.
const OriginIdentifier = "JMS_FlotillaOrigin"

// JMS holds the fields of a JMS message that Properties have no place for. It needs feature.JMS.
type JMS struct {
	// These are in Unix ms, or 0. Queues deliver the message from Due until Expires.
	Timestamp, Due, Expires int64
	// The messages of a Group go to one consumer. A negative GroupSequence closes the group.
	Group         string
	GroupSequence int32
	Origin        string // identifies the publisher; see NoLocalArgument
	// These replace the Properties of the same names, for values longer than MaxName.
	MessageID, CorrelationID, Type string
	// Opaque belongs to the front end, and is empty unless a JMS client sent the message. Any producer can write it.
	Opaque []byte
}

func (j *JMS) size() int {
	const structBytes = 136
	if j == nil {
		return 0
	}
	return structBytes + len(j.Group) + len(j.Origin) + len(j.MessageID) + len(j.CorrelationID) + len(j.Type) +
		len(j.Opaque)
}

// appendTo appends a stored format.
func (j *JMS) appendTo(dst []byte) []byte {
	for _, ms := range [...]int64{j.Timestamp, j.Due, j.Expires} {
		dst = binary.BigEndian.AppendUint64(dst, uint64(ms))
	}
	dst = binary.BigEndian.AppendUint32(dst, uint32(j.GroupSequence))
	for _, s := range [...]string{j.Group, j.Origin, j.MessageID, j.CorrelationID, j.Type} {
		dst = AppendLong(dst, s)
	}
	return AppendLong(dst, j.Opaque)
}

func (r *Reader) jms() *JMS {
	j := &JMS{
		Timestamp: int64(r.Uint64()), Due: int64(r.Uint64()), Expires: int64(r.Uint64()), GroupSequence: int32(r.Uint32()),
		Group: string(r.Long()), Origin: string(r.Long()), MessageID: string(r.Long()), CorrelationID: string(r.Long()),
		Type: string(r.Long()),
	}
	if b := r.Long(); len(b) > 0 {
		j.Opaque = bytes.Clone(b)
	}
	if r.Err != nil {
		return nil
	}
	return j
}

// Identifier returns the value that a name has in a selector, or nil.
func (m *Message) Identifier(name string) any {
	const defaultPriority, maxPriority = 4, 9
	j := cmp.Or(m.JMS, &JMS{})
	text := ""
	switch name {
	case "JMSDeliveryMode":
		if text = "NON_PERSISTENT"; m.DeliveryMode == Persistent {
			text = "PERSISTENT"
		}
	case "JMSPriority":
		if len(j.Opaque) == 0 && m.Priority == 0 && m.Present&HasPriority == 0 {
			return int64(defaultPriority)
		}
		return int64(min(m.Priority, maxPriority))
	case "JMSTimestamp":
		return cmp.Or(j.Timestamp, int64(m.Timestamp)*1000)
	case "JMSExpiration":
		return j.Expires
	case "JMSDeliveryTime":
		return j.Due
	case "JMSXGroupSeq":
		return int64(j.GroupSequence)
	case "JMSRedelivered": // a queue remembers a selector's result, so these are the values of the first delivery
		return false
	case "JMSXDeliveryCount":
		return int64(1)
	case OriginIdentifier:
		return j.Origin
	case "JMSMessageID":
		text = cmp.Or(j.MessageID, m.MessageID)
	case "JMSCorrelationID":
		text = cmp.Or(j.CorrelationID, m.CorrelationID)
	case "JMSType":
		text = cmp.Or(j.Type, m.Type)
	case "JMSXGroupID":
		text = j.Group
	case "JMSXUserID":
		text = m.UserID
	case "JMSDestination":
		text = cmp.Or(m.OriginalDestination(), jmsAddress(m.Exchange, m.RoutingKey))
	case "JMSReplyTo":
		text = m.replyAddress()
	case "JMSXAppID":
		text = m.AppID
	}
	if text != "" {
		return text
	}
	switch v := m.Headers[name].(type) {
	case Timestamp:
		return int64(v)
	case Decimal, []byte, []any, Table:
		return nil
	default:
		return v
	}
}

// ParseSelector parses a selector, or returns a refusal. Blank text gives nil, which matches all messages.
func ParseSelector(text string) (*selector.Selector, error) {
	s, err := selector.Parse(text)
	if err != nil {
		return nil, Refuse(PreconditionFailed, "%v", err)
	}
	return s, nil
}

// RequireJMS returns an error unless all brokers know feature.JMS. level is route.Router.Level.
func RequireJMS(level func(feature.Level, api.Code) (feature.Level, error)) error {
	have, err := level(feature.JMS, api.CodeCoordinatorNotAvailable)
	if err == nil && have < feature.JMS {
		return Refuse(PreconditionFailed, "JMS needs feature level %d and the cluster has %d: upgrade all brokers first",
			feature.JMS, have)
	}
	return err
}

// RequireSyntax returns an error unless all brokers can parse a selector, which may be nil.
func RequireSyntax(s *selector.Selector, level func(feature.Level, api.Code) (feature.Level, error)) error {
	if !s.Extended() {
		return nil
	}
	have, err := level(feature.ExtendedSelectors, api.CodeCoordinatorNotAvailable)
	if err == nil && have < feature.ExtendedSelectors {
		return Refuse(PreconditionFailed, "ActiveMQ's own syntax in a selector needs feature level %d and the "+
			"cluster has %d: upgrade all brokers first", feature.ExtendedSelectors, have)
	}
	return err
}

// RequireIdentifiers returns an error unless all brokers know the identifiers of a selector, which may be nil. Brokers
// below feature.JMSScheduler take JMSDestination and JMSReplyTo for NULL.
func RequireIdentifiers(s *selector.Selector, level func(feature.Level, api.Code) (feature.Level, error)) error {
	if !s.Uses("JMSDestination") && !s.Uses("JMSReplyTo") {
		return nil
	}
	have, err := level(feature.JMSScheduler, api.CodeCoordinatorNotAvailable)
	if err == nil && have < feature.JMSScheduler {
		return Refuse(PreconditionFailed, "JMSDestination and JMSReplyTo in a selector need feature level %d and the "+
			"cluster has %d: upgrade all brokers first", feature.JMSScheduler, have)
	}
	return err
}

// groupPriority is the default priority of JMS.
const groupPriority = 4

// QueuePriority is the priority by which a queue orders the message. All messages that belong to a group have the same
// one, so that none overtakes an earlier message of its group.
func (m *Message) QueuePriority() uint8 {
	if m.JMS != nil && m.JMS.Group != "" {
		return groupPriority
	}
	return m.Priority
}

const (
	// JMSDeadLetterQueue gets the dead letters of the durable queues that JMS clients create.
	JMSDeadLetterQueue = "ActiveMQ.DLQ"
	// JMSMaxPriority is the highest priority of a JMS message.
	JMSMaxPriority = 9
)

// JMSDeadLetters defines the JMSDeadLetterQueue of a virtual host.
func JMSDeadLetters(vhost string) QueueDefinition {
	return QueueDefinition{Name: Name{VHost: vhost, Name: JMSDeadLetterQueue}, Durable: true,
		Arguments: Table{"x-max-priority": int64(JMSMaxPriority), DropTransientArgument: true}}
}
