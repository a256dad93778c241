package sqs

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Other protocols write records that SQS does not allow. This file converts them to messages that SendMessage accepts.

// emptyBody stands for a value without bytes.
const emptyBody = " "

// encodeBody returns the body for a record's value, and the properties.BodyEncodingHeader if the two differ.
func encodeBody(value []byte) (body, encoding string) {
	body = string(value)
	switch {
	case body == "":
		return emptyBody, properties.EmptyBody
	case !isText(body):
		return base64.StdEncoding.EncodeToString(value), properties.Base64Body
	}
	return body, ""
}

// decodeBody returns the value to store. It reverses encodeBody, so that a message that is sent on has its original
// value. Any other body is stored as it is, and its attribute too, so SQS clients always receive what was sent.
func (m *newMessage) decodeBody() (value []byte, decoded bool) {
	marker, marked := m.MessageAttributes[properties.BodyEncodingHeader]
	if !marked || marker.DataType != typeString {
		return []byte(m.MessageBody), false
	}
	value, err := base64.StdEncoding.DecodeString(m.MessageBody)
	if err != nil {
		value = []byte{}
	}
	if body, encoding := encodeBody(value); body == m.MessageBody && encoding != "" && encoding == string(marker.bytes()) {
		return value, true
	}
	return []byte(m.MessageBody), false
}

// attributeHeaders returns the headers that are a record's attributes, the most important first. native says that an
// SQS client has sent the record.
func attributeHeaders(r *record.Record, native bool) []record.HeaderField {
	const mqttPrefix = "mqtt-"
	if native { // it can have attributes with the names of MQTT's internal headers
		return slices.DeleteFunc(slices.Clone(r.Headers), func(h record.HeaderField) bool {
			return properties.Internal(h.Key) && !strings.HasPrefix(h.Key, mqttPrefix)
		})
	}
	rank := func(h record.HeaderField) int {
		_, isProperty := properties.OfHeader(h.Key)
		switch {
		case isProperty:
			return 1
		case properties.Reserved(h.Key):
			return 2
		}
		return 0
	}
	return slices.SortedStableFunc(slices.Values(properties.Portable(r)),
		func(a, b record.HeaderField) int { return cmp.Compare(rank(a), rank(b)) })
}

// toAttributes returns the attributes that a client has asked for, as far as SQS allows them. The headers in first take
// precedence over the record's. The limit applies after the client's choice, so that it can get any attribute by name.
func toAttributes(r *record.Record, native bool, first []record.HeaderField, asked []string) values {
	wanted := func(name string) bool {
		return slices.ContainsFunc(asked, func(want string) bool { return matches(want, name) })
	}
	out := values{}
	if len(asked) == 0 {
		return out
	}
	var names []string
	contents, types := map[string][]byte{}, map[string]string{}
	for _, h := range r.Headers {
		if name, ok := strings.CutPrefix(h.Key, headerType); ok {
			types[name] = string(h.Value)
		}
	}
	for _, h := range slices.Concat(first, attributeHeaders(r, native), first) { // the last value of a name counts
		if _, seen := contents[h.Key]; !seen && wanted(h.Key) {
			names = append(names, h.Key)
		}
		contents[h.Key] = h.Value
	}
	last := ""
	for _, name := range names {
		if len(out) == attributesMax {
			break
		}
		if v, ok := toAttribute(name, types[name], contents[name]); ok {
			out[name], last = v, name
		}
	}
	if len(out) == len(names) || native || !wanted(properties.OmittedHeader) {
		return out
	}
	if _, counted := out[properties.OmittedHeader]; !counted && len(out) == attributesMax {
		delete(out, last)
	}
	out[properties.OmittedHeader] = value{DataType: "Number", StringValue: new(strconv.Itoa(len(names) - len(out)))}
	return out
}

// toAttribute returns false for a header that SendMessage would refuse. It ignores an invalid type.
func toAttribute(name, dataType string, content []byte) (v value, ok bool) {
	if len(dataType) > attributeBytes || !isText(dataType) || !validType.MatchString(dataType) {
		dataType = ""
	}
	v = toValue(dataType, content)
	return v, checkAttribute(name, &v) == nil
}
