package replay

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/record"
)

// importedLine tells a missing field from one that is 0 or null.
type importedLine struct {
	Line
	TimestampMs *int64       `json:"timestampMs"`
	Value       optionalText `json:"value"`
}

type optionalText struct {
	present bool
	text    *string
}

func (o *optionalText) UnmarshalJSON(b []byte) error {
	o.present = true
	return json.Unmarshal(b, &o.text)
}

// ParseJSON reads a Line. Only the value is required. Without a timestamp the record gets nowMs, and without a
// partition the result has -1. An unknown field is an error, because its data would be lost.
func ParseJSON(text []byte, nowMs int64) (r record.Record, partition int32, err error) {
	l := importedLine{Line: Line{Partition: -1}}
	if err := decodeObject(text, &l); err != nil {
		return r, 0, fmt.Errorf("not a record as 'flotilla consume -o json' writes it: %w", err)
	}
	if !l.Value.present && l.ValueBase64 == nil {
		return r, 0, errors.New("value is required; null makes a tombstone")
	}
	if r.Timestamp, err = l.time(nowMs); err != nil {
		return r, 0, err
	}
	if r.Key, err = either("key", l.Key, l.KeyBase64); err != nil {
		return r, 0, err
	}
	if r.Value, err = either("value", l.Value.text, l.ValueBase64); err != nil {
		return r, 0, err
	}
	for i, h := range l.Headers {
		field := record.HeaderField{Key: h.Key}
		if h.KeyBase64 != nil {
			field.Key = string(h.KeyBase64)
		}
		if field.Value, err = either("value", h.Value, h.ValueBase64); err != nil {
			return r, 0, fmt.Errorf("headers[%d]: %w", i, err)
		}
		r.Headers = append(r.Headers, field)
	}
	return r, l.Partition, nil
}

func decodeObject(text []byte, l *importedLine) error {
	text = bytes.TrimSpace(text)
	if !utf8.Valid(text) { // package json would replace such bytes
		return errors.New("the text is not UTF-8")
	}
	if !bytes.HasPrefix(text, []byte("{")) {
		return errors.New("expected a JSON object")
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(l)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("%s cannot be a JSON %.40s", strings.TrimPrefix(wrong.Field, "Line."), wrong.Value)
	}
	if err != nil {
		return fmt.Errorf("%.200s", strings.TrimPrefix(err.Error(), "json: "))
	}
	if decoder.InputOffset() < int64(len(text)) {
		return errors.New("text follows the object")
	}
	return nil
}

// time refuses two timestamps that disagree, so that an edit of only one is not lost.
func (l *importedLine) time(nowMs int64) (int64, error) {
	if l.TimestampMs != nil && (l.Timestamp == "" || l.Timestamp == FormatTime(*l.TimestampMs)) {
		return *l.TimestampMs, nil
	}
	if l.Timestamp == "" {
		return nowMs, nil
	}
	t, err := time.Parse(time.RFC3339, l.Timestamp)
	if l.TimestampMs != nil && (err != nil || t.UnixMilli() != *l.TimestampMs) {
		return 0, errors.New("timestamp and timestampMs disagree: remove one of them")
	}
	if err != nil {
		return 0, fmt.Errorf("timestamp %.40q is not a time with a zone, such as 2026-01-31T12:00:00Z", l.Timestamp)
	}
	return t.UnixMilli(), nil
}

func either(name string, text *string, binary []byte) ([]byte, error) {
	if text == nil {
		return binary, nil
	}
	if binary != nil {
		return nil, fmt.Errorf("%s cannot be combined with %[1]sBase64", name)
	}
	return []byte(*text), nil
}
