package amqp10

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// nativeFormat marks a message whose field Native holds its sections from the message annotations on:
//
//	position of Body (uvarint) | the sections, without the bytes of Body
const nativeFormat = "amqp10"

// convertMax is the size up to which a map or a list is also stored in the form that other protocols read.
const convertMax = 256 << 10

// The annotations of the JMS mapping.
const (
	typeAnnotation        codec.Symbol = "x-opt-jms-msg-type"
	destinationAnnotation codec.Symbol = "x-opt-jms-dest"
	replyToAnnotation     codec.Symbol = "x-opt-jms-reply-to"
	timeAnnotation        codec.Symbol = "x-opt-delivery-time"
	delayAnnotation       codec.Symbol = "x-opt-delivery-delay"
)

const serializedObject = "application/x-java-serialized-object"

// bodyTypes lists the values of typeAnnotation.
var bodyTypes = []jms.BodyType{jms.NoBody, jms.ObjectBody, jms.MapBody, jms.BytesBody, jms.StreamBody, jms.TextBody}

// decodeMessage returns a message that shares memory with b.
func decodeMessage(b []byte, nowMs int64) (*jms.Message, error) {
	s, err := splitSections(b)
	if err != nil {
		return nil, err
	}
	if len(b)-(s.bodyEnd-s.bodyStart) > envelopeMax {
		return nil, messageSizeExceeded.errorf("the properties and annotations are larger than %d bytes", envelopeMax)
	}
	m := &jms.Message{NativeFormat: nativeFormat}
	if err := cmp.Or(s.readProperties(m), s.readHeader(m, nowMs), s.readApplicationProperties(m)); err != nil {
		return nil, malformed("message", err)
	}
	s.readFilterValue(m)
	annotations := s.value(codec.MessageAnnotations)
	if at, ok := annotations.Lookup(timeAnnotation).Int(); ok {
		m.DeliveryTime = at
	} else if delay, _ := annotations.Lookup(delayAnnotation).Int(); delay > 0 {
		m.DeliveryTime = nowMs + min(delay, math.MaxInt64-nowMs)
	}
	if !s.readBody(m) {
		m.BodyType, m.Body, m.Map, m.Stream = jms.NativeBody, b[s.bodyStart:s.bodyEnd], nil, nil
	}
	start := len(s.section(codec.Header)) + len(s.section(codec.DeliveryAnnotations))
	before, after := b[start:s.bodyEnd-len(m.Body)], b[s.bodyEnd:]
	m.Native = slices.Concat(binary.AppendUvarint(nil, uint64(len(before))), before, after)
	return m, nil
}

func (s *sections) readHeader(m *jms.Message, nowMs int64) error {
	_, f := s.section(codec.Header).Composite()
	m.Persistent, m.Priority = f.Bool(), uint8(min(f.Uint(uint32(jms.DefaultPriority)), math.MaxUint8))
	if ttl := f.Uint(0); ttl > 0 && m.Expiration == 0 {
		m.Expiration = nowMs + int64(ttl)
	}
	return f.Err
}

func (s *sections) readProperties(m *jms.Message) error {
	_, f := s.section(codec.Properties).Composite()
	m.ID, m.UserID = idText(f.Next()), string(f.Binary())
	m.Destination, m.Type = s.destination(f.Text(), destinationAnnotation), f.Text()
	m.ReplyTo, m.CorrelationID = s.destination(f.Text(), replyToAnnotation), idText(f.Next())
	m.ContentType, m.ContentEncoding, m.Expiration, m.Timestamp = f.Text(), f.Text(), f.Time(), f.Time()
	m.GroupID, m.GroupSequence = f.Text(), int32(f.Uint(0))
	return f.Err
}

// destination returns none for an invalid address, which may still mean something to the receiver.
func (s *sections) destination(address string, annotation codec.Symbol) jms.Destination {
	kind := jms.Queue
	if n, _ := s.value(codec.MessageAnnotations).Lookup(annotation).Int(); n > 0 && n <= int64(jms.TempTopic-kind) {
		kind += jms.Kind(n)
	}
	d, _ := parseAddress(address, kind)
	return d
}

// readApplicationProperties copies the properties that selectors and other protocols can use.
func (s *sections) readApplicationProperties(m *jms.Message) error {
	for key, v := range s.value(codec.ApplicationProperties).Entries() {
		if !key.IsText() {
			return errors.New("the name of an application property is not a string")
		}
		value, ok := scalarOf(v)
		if char, isChar := value.(jms.Char); isChar {
			value = string(rune(char))
		}
		if name := key.Text(); ok && name != "" && len(name) <= mq.MaxName {
			if m.Properties == nil {
				m.Properties = mq.Table{}
			}
			m.Properties[name] = value
		}
	}
	return nil
}

// readBody reports whether JMS has a type for the body. Body is then empty or the end of the body section.
func (s *sections) readBody(m *jms.Message) (ok bool) {
	var v codec.Value
	if s.bodies > 0 {
		v = s.value(s.bodyKind)
	}
	m.BodyType = s.bodyType(v, m.ContentType)
	switch {
	case s.bodies > 1:
	case v.IsNull():
		return true
	case m.BodyType == jms.TextBody:
		m.Body = v.Data()
		return (v.IsText() || v.IsBinary()) && utf8.Valid(m.Body)
	case m.BodyType == jms.BytesBody, m.BodyType == jms.ObjectBody && m.ContentType == serializedObject:
		m.Body = v.Data()
		return v.IsBinary()
	case len(v) > convertMax:
	case m.BodyType == jms.MapBody && v.IsMap():
		m.Map, ok = mapOf(v, 1)
	case m.BodyType == jms.StreamBody && v.IsList():
		m.Stream, ok = listOf(v, 1)
	}
	return ok
}

func (s *sections) bodyType(v codec.Value, contentType string) jms.BodyType {
	switch n, ok := s.value(codec.MessageAnnotations).Lookup(typeAnnotation).Int(); {
	case ok && n >= 0 && n < int64(len(bodyTypes)):
		return bodyTypes[n]
	case v.IsNull():
		return jms.NoBody
	case v.IsText(), v.IsBinary() && strings.HasPrefix(contentType, "text/") && utf8.Valid(v.Data()):
		return jms.TextBody
	case v.IsMap():
		return jms.MapBody
	case v.IsList():
		return jms.StreamBody
	case contentType == serializedObject:
		return jms.ObjectBody
	}
	return jms.BytesBody
}
