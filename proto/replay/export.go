// Package replay has the format of exported records, and finds the record at which a seek lands. The command line, the
// HTTP API and the console share it.
package replay

import (
	"bytes"
	"encoding/json"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Line is one record of an export. Data that is not UTF-8 is null, and stands in base64 under another name.
type Line struct {
	Topic       string   `json:"topic"`
	Partition   int32    `json:"partition"`
	Offset      int64    `json:"offset"`
	Timestamp   string   `json:"timestamp"`
	TimestampMs int64    `json:"timestampMs"`
	Key         *string  `json:"key"`
	KeyBase64   []byte   `json:"keyBase64,omitempty"`
	Value       *string  `json:"value"`
	ValueBase64 []byte   `json:"valueBase64,omitempty"`
	Headers     []Header `json:"headers,omitempty"`

	KeyDecoded   *Decoded `json:"keyDecoded,omitempty"`
	ValueDecoded *Decoded `json:"valueDecoded,omitempty"`
}

// Header is a header of a Line. If its name is not UTF-8, Key has replacement characters and KeyBase64 is exact.
type Header struct {
	Key         string  `json:"key"`
	KeyBase64   []byte  `json:"keyBase64,omitempty"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"valueBase64,omitempty"`
}

// Decoded shows a key or value that has a schema. An import never stores it.
type Decoded struct {
	SchemaID int32           `json:"schemaId"`
	Data     json.RawMessage `json:"data"`
}

// NewLine returns the Line of a record, which may share the record's memory.
func NewLine(topic string, partition int32, r record.Record) Line {
	l := Line{Topic: topic, Partition: partition, Offset: int64(r.Offset), Timestamp: FormatTime(r.Timestamp),
		TimestampMs: r.Timestamp}
	l.Key, l.KeyBase64 = textOrBinary(r.Key)
	l.Value, l.ValueBase64 = textOrBinary(r.Value)
	for _, field := range r.Headers {
		h := Header{Key: field.Key}
		if !utf8.ValidString(field.Key) {
			h.KeyBase64 = []byte(field.Key)
		}
		h.Value, h.ValueBase64 = textOrBinary(field.Value)
		l.Headers = append(l.Headers, h)
	}
	return l
}

// AppendJSON appends the Line of a record, and a newline.
func AppendJSON(dst []byte, topic string, partition int32, r record.Record) []byte {
	out := bytes.NewBuffer(dst)
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(NewLine(topic, partition, r)) // only a Decoded can fail to encode
	return out.Bytes()
}

func textOrBinary(b []byte) (*string, []byte) {
	if b == nil || !utf8.Valid(b) {
		return nil, b
	}
	return new(string(b)), nil
}

// FormatTime shows Unix milliseconds in RFC 3339 and UTC, and a negative number as "-".
func FormatTime(ms int64) string {
	if ms < 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
}
