package console

import (
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/record"
)

// headerContent is contentOf for a header. It decodes the exchange and the properties of an AMQP message.
func headerContent(h record.HeaderField) content {
	if h.Key != mq.EnvelopeHeader {
		return contentOf(h.Value)
	}
	m := mq.ParseEnvelope(h.Value, "")
	if m == nil {
		return contentOf(h.Value)
	}
	return content{Kind: "text", Short: envelopeText(m), Size: int64(len(h.Value))}
}

// envelopeText names the properties that are set. Each has at most mq.MaxName bytes. It leaves out the message's
// headers, because the record has each of them as a header of its own.
func envelopeText(m *mq.Message) string {
	parts := []string{"default exchange", fmt.Sprintf("routing key %q", m.RoutingKey), "transient"}
	if m.Exchange != "" {
		parts[0] = fmt.Sprintf("exchange %q", m.Exchange)
	}
	if m.DeliveryMode == mq.Persistent {
		parts[2] = "persistent"
	}
	if m.Priority != 0 {
		parts = append(parts, fmt.Sprint("priority ", m.Priority))
	}
	if m.Timestamp != 0 {
		parts = append(parts, fmt.Sprint("timestamp ", uint64(m.Timestamp)))
	}
	for _, p := range []struct{ name, value string }{
		{"content type", m.ContentType}, {"content encoding", m.ContentEncoding}, {"message ID", m.MessageID},
		{"correlation ID", m.CorrelationID}, {"reply to", m.ReplyTo}, {"expiration", m.Expiration}, {"type", m.Type},
		{"user ID", m.UserID}, {"app ID", m.AppID}, {"cluster ID", m.ClusterID},
	} {
		if p.value != "" {
			parts = append(parts, fmt.Sprintf("%s %q", p.name, p.value))
		}
	}
	return strings.Join(parts, ", ")
}
