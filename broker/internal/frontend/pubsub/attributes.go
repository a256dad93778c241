package pubsub

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/payloads"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// validAttribute reports whether a client may publish an attribute.
func validAttribute(key, value string) bool {
	if strings.HasPrefix(strings.ToLower(key), "goog") && !strings.HasPrefix(key, tracePrefix) {
		return false
	}
	return key != "" && len(key) <= attributeKeyMax && len(value) <= attributeValueMax && utf8.ValidString(key)
}

// attributeHeaders returns the headers that become attributes. Pub/Sub escapes no names, so a publisher can use those
// that other protocols reserve. They count as internal only in a record of such a protocol.
func attributeHeaders(r *record.Record) []record.HeaderField {
	if slices.ContainsFunc(r.Headers, properties.MarksWriter) {
		return properties.Portable(r)
	}
	forQueues := func(h record.HeaderField) bool {
		return properties.Internal(h.Key) && strings.HasPrefix(h.Key, "flotilla-")
	}
	if !slices.ContainsFunc(r.Headers, forQueues) {
		return r.Headers
	}
	return slices.DeleteFunc(slices.Clone(r.Headers), forQueues)
}

// setContent gives a message the key and the headers of any record, as far as a client could publish them again. As
// with Google, the attributes that the broker adds for schemas and dead letters do not count towards the limit.
func setContent(m *pb.PubsubMessage, r *record.Record) {
	omitted, counted, last := 0, 0, ""
	m.OrderingKey = text(r.Key)
	if len(m.OrderingKey) > orderingKeyMax {
		m.OrderingKey, omitted = "", 1
	}
	_, ownTrace := r.Header(properties.PubSubTrace)
	_, textTrace := r.Header(properties.TraceHeader)
	for _, h := range attributeHeaders(r) {
		value := text(h.Value)
		_, repeated := m.Attributes[h.Key]
		switch {
		case h.Key == properties.TraceHeader && ownTrace && !textTrace:
		case !validAttribute(h.Key, value):
			omitted++
		case repeated, strings.HasPrefix(h.Key, payloads.HeaderPrefix), api.IsDeadLetterHeader(h.Key):
			setIn(&m.Attributes, h.Key, value)
		case counted == attributesMax:
			omitted++
		default:
			setIn(&m.Attributes, h.Key, value)
			counted, last = counted+1, h.Key
		}
	}
	if omitted > 0 {
		if counted == attributesMax {
			delete(m.Attributes, last)
			omitted++
		}
		setIn(&m.Attributes, properties.OmittedHeader, strconv.Itoa(omitted))
	}
	for _, h := range r.Headers {
		if name := deadAttributes[h.Key]; name != "" && validAttribute(name, text(h.Value)) {
			setIn(&m.Attributes, name, text(h.Value))
		}
	}
	if len(m.Data) == 0 && len(m.Attributes) == 0 {
		setIn(&m.Attributes, properties.BodyEncodingHeader, properties.EmptyBody)
	}
}
