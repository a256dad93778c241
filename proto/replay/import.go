package replay

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/units"
)

// Imported is a record of an export, with what the export says about it.
type Imported struct {
	Record record.Record
	// Topic and Partition are where the record was. They are empty and -1 if the export does not say.
	Topic     string
	Partition int32
	// KeyDecoded and ValueDecoded are not part of Record, so the caller must check or report them.
	KeyDecoded, ValueDecoded *Decoded
	// TimeWarning is set if the timestamp is a number that does not seem to be in milliseconds.
	TimeWarning string
}

// importedLine has the fields of all formats. It tells a missing field from one that is 0 or null.
type importedLine struct {
	Line
	Offset      *int64            `json:"offset"`
	Timestamp   json.RawMessage   `json:"timestamp"`
	TimestampMs *int64            `json:"timestampMs"`
	Key         data              `json:"key"`
	Value       data              `json:"value"`
	Headers     []json.RawMessage `json:"headers"`

	HTTPKey   []byte `json:"key_base64"`
	HTTPValue []byte `json:"value_base64"`

	KcatValue    data   `json:"payload"`
	KcatTime     *int64 `json:"ts"`
	KcatTimeType string `json:"tstype"`
	KcatBroker   *int32 `json:"broker"`
}

// ParseJSON returns the record and the partition that Parse finds.
func ParseJSON(text []byte, nowMs int64) (r record.Record, partition int32, err error) {
	in, err := Parse(text, nowMs)
	return in.Record, in.Partition, err
}

// Parse reads a Line, or a record as the HTTP API or 'kcat -J' writes it. Only the value is required. Without a
// timestamp the record gets nowMs. An unknown field is an error, because its data would be lost.
func Parse(text []byte, nowMs int64) (Imported, error) {
	l := importedLine{Line: Line{Partition: -1}}
	err := decodeObject(text, &l)
	if !l.KcatValue.present && !utf8.Valid(text) { // only kcat writes binary data into strings
		err = errors.New("the text is not UTF-8")
	}
	if err := cmp.Or(err, l.convertKcat()); err != nil {
		return Imported{}, fmt.Errorf("not a record as 'flotilla consume -o json' writes it: %w", err)
	}
	if !l.Value.present && l.ValueBase64 == nil && l.HTTPValue == nil {
		return Imported{}, errors.New("value is required; null makes a tombstone")
	}
	in := Imported{Topic: l.Topic, Partition: l.Partition, KeyDecoded: l.KeyDecoded, ValueDecoded: l.ValueDecoded}
	var timeErr, keyErr, valueErr, headersErr error
	in.Record.Timestamp, in.TimeWarning, timeErr = l.time(nowMs)
	in.Record.Key, keyErr = oneOf("key", l.Key.bytes, l.KeyBase64, l.HTTPKey)
	in.Record.Value, valueErr = oneOf("value", l.Value.bytes, l.ValueBase64, l.HTTPValue)
	in.Record.Headers, headersErr = parseHeaders(l.Headers)
	return in, cmp.Or(timeErr, keyErr, valueErr, headersErr)
}

// convertKcat moves the fields of kcat to those of a Line.
func (l *importedLine) convertKcat() error {
	hasDetails := l.KcatTime != nil || l.KcatTimeType != "" || l.KcatBroker != nil
	switch {
	case !l.KcatValue.present && hasDetails:
		return errors.New("ts, tstype and broker belong to the format of kcat, which needs payload")
	case !l.KcatValue.present:
		return nil
	case l.Value.present || l.TimestampMs != nil:
		return errors.New("payload cannot be combined with value or timestampMs")
	}
	l.Value, l.TimestampMs = l.KcatValue, l.KcatTime
	return nil
}

func decodeObject(text []byte, into any) error {
	text = bytes.TrimSpace(text)
	if !bytes.HasPrefix(text, []byte("{")) {
		return errors.New("expected a JSON object")
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if wrong.Err != nil {
			return fmt.Errorf("%.80s: %.200s", wrong.Field, wrong.Err)
		}
		return fmt.Errorf("%.80s cannot be a JSON %.40s", wrong.Field, wrong.Value)
	}
	if err != nil {
		return fmt.Errorf("%.200s", strings.TrimPrefix(err.Error(), "json: "))
	}
	if decoder.InputOffset() < int64(len(text)) {
		return errors.New("text follows the object")
	}
	return nil
}

// time refuses two timestamps that disagree, so that an edit of only one is not lost. Kafka clients can store a time
// before 1970, so an unedited Line or a record of kcat may have one.
func (l *importedLine) time(nowMs int64) (ms int64, warning string, err error) {
	var text string
	if json.Unmarshal(l.Timestamp, &text) != nil {
		text = string(l.Timestamp)
	}
	switch {
	case text == "" && l.TimestampMs == nil:
		return nowMs, "", nil
	case text == "":
		ms = *l.TimestampMs
	case l.TimestampMs != nil && text == FormatTime(*l.TimestampMs):
		return *l.TimestampMs, "", nil
	default:
		ms, warning, err = l.parseTimestamp(text)
	}
	if l.TimestampMs != nil && (err != nil || ms != *l.TimestampMs) {
		return 0, "", errors.New("timestamp and timestampMs disagree: remove one of them")
	}
	if ms < NoTime && l.KcatTimeType == "" {
		return 0, "", fmt.Errorf("the timestamp %d is before 1970", ms)
	}
	return ms, warning, err
}

// parseTimestamp keeps the number of a record that has an offset, because that record was read from a topic.
func (l *importedLine) parseTimestamp(text string) (ms int64, warning string, _ error) {
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err == nil && l.Offset != nil:
		return n, "", nil
	case err == nil && units.IsUnixSeconds(n):
		return n * 1000, units.TimeWarning(text), nil
	case err == nil:
		return n, units.TimeWarning(text), nil
	}
	t, ok := units.ParseZonedTime(text)
	if !ok {
		return 0, "", fmt.Errorf("timestamp %.40q is not a time with a zone, such as 2026-01-31T12:00:00Z", text)
	}
	return t.UnixMilli(), "", nil
}
