package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

var (
	// A record's offset is ignored, so that records that were read can be produced again.
	recordFields  = []string{"key", "value", "key_base64", "value_base64", "headers", "partition", "timestamp", "offset"}
	messageFields = []string{"key", "value", "key_base64", "value_base64", "headers", "delay_ms", "priority", "dedup_id"}
	headerFields  = []string{"name", "value", "value_base64"}

	keyRecordFields = []string{"key", "value", "key_base64", "value_base64", "headers", "timestamp"}
)

// valuesOnly reports whether each item of the body is a value, and not a record.
func (q *request) valuesOnly() bool { return q.choice("format", "records", "values") == "values" }

// content reads what records and messages have in common.
func (f *fields) content() record.Record {
	if f.err != nil {
		problemOf(f.err).detail += " (to store each line as it is, use ?format=values)"
	}
	r := record.Record{Key: f.data("key", "key_base64"), Value: f.data("value", "value_base64")}
	if r.Value == nil && f.values[slices.Index(f.names, "value")] == nil {
		f.refuse("value", "is required; null makes a tombstone")
	}
	for i, m := range f.list("headers", "{[", "an object or an array") {
		name, value := unquote(m.name), unquote(m.value)
		if m.name == nil {
			h := fieldsOf(m.value, headerFields)
			h.require("name")
			if name, value = h.text("name"), h.data("value", "value_base64"); h.err != nil {
				f.note(fmt.Sprintf("headers[%d]", i), h.err)
			}
		}
		r.Headers = append(r.Headers, record.HeaderField{Key: string(name), Value: value})
	}
	return r
}

func (f *fields) data(plain, encoded string) []byte {
	raw := f.raw(plain)
	if raw == nil {
		return f.binary(encoded)
	}
	if f.raw(encoded) != nil {
		f.refuse(encoded, "cannot be combined with %s", plain)
	}
	return unquote(raw)
}

// encoding says how responses show keys and values.
type encoding string

func (q *request) encoding() encoding {
	return encoding(q.choice("encoding", "text", "json", "base64"))
}

// appendRecord appends a record's fields, on one line and without braces.
func (e encoding) appendRecord(b []byte, partition int32, r *record.Record) []byte {
	b = fmt.Appendf(b, `"partition":%d,"offset":%d,"timestamp":%d`, partition, r.Offset, r.Timestamp)
	b = append(e.appendData(e.appendData(b, "key", r.Key), "value", r.Value), `,"headers":[`...)
	for _, h := range properties.Complete(r) {
		b = appendString(append(comma(b), `{"name":`...), bytes.ToValidUTF8([]byte(h.Key), []byte("\ufffd")))
		b = append(e.appendData(b, "value", h.Value), '}')
	}
	return append(b, ']')
}

// comma prepares an array for its next element.
func comma(b []byte) []byte {
	if b[len(b)-1] == '[' {
		return b
	}
	return append(b, ',')
}

func (e encoding) appendData(b []byte, name string, data []byte) []byte {
	b = append(append(b, `,"`...), name...)
	if data == nil {
		return append(b, `":null`...)
	}
	if e == "base64" || !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0 {
		return append(base64.StdEncoding.AppendEncode(append(b, `_base64":"`...), data), '"')
	}
	if b = append(b, `":`...); e == "json" && len(data) > 0 && (data[0] == '{' || data[0] == '[') {
		if out := bytes.NewBuffer(b); json.Compact(out, data) == nil {
			return out.Bytes()
		}
	}
	return appendString(b, data)
}

// appendString quotes valid UTF-8.
func appendString(b, text []byte) []byte {
	b = append(b, '"')
	for {
		n := plainPrefix(text)
		if b = append(b, text[:n]...); n == len(text) {
			return append(b, '"')
		}
		if i := strings.IndexByte("\"\\\n\r\t", text[n]); i >= 0 {
			b = append(b, '\\', `"\nrt`[i])
		} else {
			b = hex.AppendEncode(append(b, `\u00`...), text[n:n+1])
		}
		text = text[n+1:]
	}
}
