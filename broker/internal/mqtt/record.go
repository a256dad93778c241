package mqtt

import (
	"bytes"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The record headers that hold a message's fields, as text. A field with its default value has no header.
const (
	headerClientID        = "mqtt-client-id"
	headerQoS             = "mqtt-qos" // default 1
	headerRetain          = "mqtt-retain"
	headerUTF8            = "mqtt-payload-format"
	headerExpiry          = "mqtt-expiry"
	headerContentType     = "mqtt-content-type"
	headerResponseTopic   = "mqtt-response-topic"
	headerCorrelationData = "mqtt-correlation-data"
	// headerEscape precedes the name of a user property that the broker would otherwise interpret.
	headerEscape = "mqtt-user-"
)

func reservedHeader(name string) bool {
	return strings.HasPrefix(name, "mqtt-") || strings.HasPrefix(name, "flotilla-")
}

// Record returns the stored form of m, which shares its payload.
func (m *Message) Record() record.Record {
	r := record.Record{Timestamp: m.Time.UnixMilli(), Key: []byte(m.Topic), Value: m.Payload}
	if r.Value == nil {
		r.Value = []byte{} // not a tombstone
	}
	add := func(present bool, name, value string) {
		if present {
			r.Headers = append(r.Headers, record.HeaderField{Key: name, Value: []byte(value)})
		}
	}
	for _, p := range m.Properties {
		if reservedHeader(p.Name) {
			p.Name = headerEscape + p.Name
		}
		add(true, p.Name, p.Value)
	}
	add(m.ClientID != "", headerClientID, m.ClientID)
	add(m.QoS != 1, headerQoS, strconv.Itoa(int(m.QoS)))
	add(m.Retain, headerRetain, "1")
	add(m.UTF8, headerUTF8, "1")
	add(m.Expires, headerExpiry, strconv.FormatUint(uint64(m.Expiry), 10))
	add(m.ContentType != "", headerContentType, m.ContentType)
	add(m.ResponseTopic != "", headerResponseTopic, m.ResponseTopic)
	add(m.CorrelationData != nil, headerCorrelationData, string(m.CorrelationData))
	return r
}

// FromRecord copies any record into a message. It leaves out the headers that MQTT cannot carry.
func FromRecord(r *record.Record, topic string) *Message {
	m := &Message{Topic: topic, Payload: bytes.Clone(r.Value), QoS: 1, Time: time.UnixMilli(r.Timestamp)}
	for _, h := range r.Headers {
		if h.Key == headerCorrelationData && len(h.Value) < 1<<16 {
			m.CorrelationData = bytes.Clone(h.Value)
		} else if value := string(h.Value); validText(value) {
			m.setHeader(h.Key, value)
		}
	}
	return m
}

func (m *Message) setHeader(key, value string) {
	switch key {
	case headerClientID:
		m.ClientID = value
	case headerQoS:
		if value == "0" || value == "2" {
			m.QoS = value[0] - '0'
		}
	case headerRetain:
		m.Retain = value == "1"
	case headerUTF8:
		m.UTF8 = value == "1" && utf8.Valid(m.Payload)
	case headerExpiry:
		seconds, err := strconv.ParseUint(value, 10, 32)
		m.Expires, m.Expiry = err == nil, uint32(seconds)
	case headerContentType:
		m.ContentType = value
	case headerResponseTopic:
		if filter.ValidTopic(value) {
			m.ResponseTopic = value
		}
	default:
		if name, escaped := strings.CutPrefix(key, headerEscape); validText(name) && (escaped || !reservedHeader(key)) {
			m.Properties = append(m.Properties, Property{strings.Clone(name), value})
		}
	}
}

func validText(s string) bool {
	return len(s) < 1<<16 && utf8.ValidString(s) && strings.IndexByte(s, 0) < 0
}
