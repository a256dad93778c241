package mq

import (
	"fmt"
	"strings"
)

const (
	// OriginalDestinationHeader is the address to which a JMS client has sent a message, if that is not the address
	// by which the message was routed.
	OriginalDestinationHeader = "x-original-destination"
	// These are the properties that ActiveMQ gives a dead letter.
	originalExpirationHeader = "originalExpiration"
	failureCauseHeader       = "dlqDeliveryFailureCause"
)

// JMSSchemes begin the addresses of JMS destinations. The index is the kind of destination, as JMS.Opaque stores it.
var JMSSchemes = [...]string{"", "queue://", "topic://", "temp-queue://", "temp-topic://", "exchange://"}

const queueKind, topicKind, tempQueueKind, tempTopicKind = 1, 2, 3, 4

// OriginalDestination returns the JMS address at which a dead letter has died, or else its OriginalDestinationHeader.
func (m *Message) OriginalDestination() string {
	queue := m.DeathQueue()
	if queue == "" {
		address, _ := m.Headers[OriginalDestinationHeader].(string)
		return address
	}
	subscription := strings.HasPrefix(queue, SubscriptionPrefix) || strings.HasPrefix(queue, GeneratedPrefix)
	death := m.lastDeath()
	if keys, _ := death["routing-keys"].([]any); subscription && death["exchange"] == TopicExchange && len(keys) > 0 {
		return JMSSchemes[topicKind] + string(Text(keys[0]))
	}
	return jmsAddress("", queue)
}

// jmsAddress returns the JMS destination that an exchange and a routing key stand for, or "".
func jmsAddress(exchange, key string) string {
	if name, ok := strings.CutPrefix(key, ClaimPrefix+"queue."); ok && exchange == "" {
		return JMSSchemes[tempQueueKind] + name
	}
	if name, ok := strings.CutPrefix(key, ClaimPrefix+"topic."); ok && exchange == DirectExchange {
		return JMSSchemes[tempTopicKind] + name
	}
	switch {
	case key == "":
	case exchange == "":
		return JMSSchemes[queueKind] + key
	case exchange == TopicExchange:
		return JMSSchemes[topicKind] + key
	}
	return ""
}

// replyAddress returns the JMSReplyTo of a message, or "". Package jms describes the layout of JMS.Opaque.
func (m *Message) replyAddress() string {
	const kindAt = 3
	if m.JMS == nil || len(m.JMS.Opaque) <= kindAt {
		return jmsAddress("", m.ReplyTo)
	}
	r := Reader{Rest: m.JMS.Opaque[kindAt:]}
	kind, name := int(r.Uint8()), r.Short()
	if kind >= len(JMSSchemes) {
		return ""
	}
	return JMSSchemes[kind] + name
}

// DescribeJMSDeath adds ActiveMQ's properties to the headers of a dead letter, if its queue is a JMS queue.
func DescribeJMSDeath(headers Table, m *Message, from *Queue, reason DeathReason) {
	if from.Arguments[DropTransientArgument] != true {
		return
	}
	if headers[originalExpirationHeader] == nil {
		headers[originalExpirationHeader] = m.Identifier("JMSExpiration")
	}
	cause := fmt.Sprintf("Dead-lettered (%s)", reason)
	if reason == Expired { // applications look for ActiveMQ's words
		cause = fmt.Sprintf("java.lang.Throwable: Message Expired. Expiration:%v", m.Identifier("JMSExpiration"))
	}
	headers[failureCauseHeader] = cause
}
