package mqtt

import (
	"bytes"
	"encoding/base64"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The record headers that hold a message's fields, as text. A field with its default value has no header.
const (
	headerPrefix          = "mqtt-"
	headerClientID        = "mqtt-client-id"
	headerQoS             = "mqtt-qos" // default 1
	headerRetain          = "mqtt-retain"
	headerUTF8            = "mqtt-payload-format"
	headerExpiry          = properties.MQTTExpiry
	headerContentType     = properties.MQTTContentType
	headerResponseTopic   = properties.MQTTResponseTopic
	headerCorrelationData = properties.MQTTCorrelationData
	// headerEscape precedes the name of a user property that the broker would otherwise interpret.
	headerEscape = properties.MQTTEscape
)

const (
	// propertiesMax is how many properties of all kinds a client's packet can have.
	propertiesMax = 1024
	// userPropertiesMax limits a message from another protocol, and leaves room for those that the conversion adds.
	userPropertiesMax = 1000
	// usualHeaders counts the headers of most messages: the client ID and the origin.
	usualHeaders = 2
	// numbersBytes is the most text that the QoS, the two flags and the expiry add to the values of headers.
	numbersBytes = 13
)

// Record returns the stored form of m, which shares its payload.
func (m *Message) Record() record.Record {
	text := make([]byte, 0, m.Size()-len(m.Payload)+len(m.ClientID)+numbersBytes) // the key and the headers' values
	toBytes := func(s string) []byte {
		start := len(text)
		text = append(text, s...)
		return text[start:len(text):len(text)]
	}
	r := record.Record{Timestamp: m.Time.UnixMilli(), Key: toBytes(m.Topic), Value: m.Payload,
		Headers: make([]record.HeaderField, 0, len(m.Properties)+usualHeaders)}
	if r.Value == nil {
		r.Value = []byte{} // not a tombstone
	}
	add := func(present bool, name, value string) {
		if present {
			r.Headers = append(r.Headers, record.HeaderField{Key: name, Value: toBytes(value)})
		}
	}
	for _, p := range m.Properties {
		if properties.MQTT.Escapes(p.Name) {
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
	_, native := r.Header(headerClientID)
	var set properties.Set
	if !native {
		set = properties.Of(r)
	}
	for i, h := range r.Headers {
		name, escaped := strings.CutPrefix(h.Key, headerEscape)
		switch {
		case escaped:
			m.addUserProperty(strings.Clone(name), string(h.Value))
		case strings.HasPrefix(name, headerPrefix):
			m.setField(name, h.Value)
		case native && !properties.MQTT.Escapes(name), !native && set.Application(r, i):
			m.addUserProperty(strings.Clone(name), string(h.Value))
		}
	}
	if m.UTF8 {
		_, published := r.Header(headerOrigin) // as in Mosquitto, a publisher's own indicator is not checked
		m.UTF8 = published || utf8.Valid(m.Payload)
	}
	if omitted := len(m.Properties) - userPropertiesMax; omitted > 0 && (!native || len(m.Properties) > propertiesMax) {
		m.Properties = m.Properties[:userPropertiesMax]
		m.addUserProperty(properties.OmittedHeader, strconv.Itoa(omitted))
	}
	if !native {
		m.setProperties(r, &set)
	}
	if len(r.Key) > 0 && string(r.Key) != topic {
		m.setKey(r.Key)
	}
	return m
}

func (m *Message) addUserProperty(name, value string) {
	if validText(name) && validText(value) {
		m.Properties = append(m.Properties, Property{name, value})
	}
}

// takeUserProperty removes the user properties with a name, and returns the value of the last one.
func (m *Message) takeUserProperty(name string) (value string) {
	m.Properties = slices.DeleteFunc(m.Properties, func(p Property) bool {
		if p.Name == name {
			value = p.Value
		}
		return p.Name == name
	})
	return value
}

// setKey shows a record key that is not the topic name. A binary key is in base64.
func (m *Message) setKey(key []byte) {
	text := string(key)
	if !validText(text) {
		text = base64.StdEncoding.EncodeToString(key)
	}
	m.takeUserProperty(properties.KeyHeader)
	m.addUserProperty(properties.KeyHeader, text)
}

// setProperties takes the properties of a record from another protocol. Those without a field become user properties.
func (m *Message) setProperties(r *record.Record, set *properties.Set) {
	if text := string(set.Get(properties.ContentType)); validText(text) {
		m.ContentType = text
	}
	if id := set.Get(properties.CorrelationID); len(id) > 0 && len(id) < 1<<16 {
		m.CorrelationData = bytes.Clone(id)
	} else if id, _ := r.Header(properties.LongCorrelationHeader); set.FromAMQP() && len(id) > 0 && len(id) < 1<<16 {
		m.CorrelationData = bytes.Clone(id)
		m.takeUserProperty(properties.LongCorrelationHeader)
	}
	m.setResponseTopic(set)
	if expires, ok := set.ExpiresAt(); ok && !m.Expires {
		ms := min(max(expires-max(r.Timestamp, 0), 0), 1000*math.MaxUint32)
		m.Expires, m.Expiry = true, uint32((ms+999)/1000)
	}
	for _, p := range [...]properties.Property{properties.MessageID, properties.Type, properties.RoutingKey,
		properties.TraceContext} {
		present := slices.ContainsFunc(m.Properties, func(user Property) bool { return user.Name == p.Header() })
		if value := set.Get(p); len(value) > 0 && !present {
			m.addUserProperty(p.Header(), string(value))
		}
	}
}

// setResponseTopic prefers the header that RabbitMQ's clients use for the purpose.
func (m *Message) setResponseTopic(set *properties.Set) {
	address := string(set.Get(properties.ReplyTo))
	topic := address
	if key, ok := strings.CutPrefix(address, properties.TopicScheme); ok {
		topic = properties.SwapSeparators(key)
	}
	if set.FromAMQP() {
		if key := m.takeUserProperty(properties.ReplyToTopicHeader); key != "" {
			topic = properties.SwapSeparators(key)
		}
	}
	if validText(topic) && filter.ValidTopic(topic) {
		m.ResponseTopic = topic
	} else if address != "" && !set.ResponseTopic {
		m.addUserProperty(properties.ReplyToHeader, address)
	}
}

// setField reads a header that stores one of the message's fields.
func (m *Message) setField(key string, b []byte) {
	if key == headerCorrelationData && len(b) < 1<<16 {
		m.CorrelationData = bytes.Clone(b)
		return
	}
	value := string(b)
	if !validText(value) {
		return
	}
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
		m.UTF8 = value == "1"
	case headerExpiry:
		seconds, err := strconv.ParseUint(value, 10, 32)
		m.Expires, m.Expiry = err == nil, uint32(seconds)
	case headerContentType:
		m.ContentType = value
	case headerResponseTopic:
		if filter.ValidTopic(value) {
			m.ResponseTopic = value
		}
	}
}

func validText(s string) bool {
	return len(s) < 1<<16 && utf8.ValidString(s) && strings.IndexByte(s, 0) < 0
}
