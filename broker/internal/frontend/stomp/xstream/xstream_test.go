package xstream

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

var sample = map[string]any{
	"text": "<é/\"\r\n>", "1": "2.0", "empty": "", "null": nil, "yes": true, "byte": int8(-1), "short": int16(2),
	"int": int32(3), "long": int64(1<<53 + 1), "float": float32(0.1), "double": 1e-20, "char": jms.Char('c'),
	"bytes": []byte{0, 255}, "list": []any{"a", "b"}, "map": map[string]any{},
}

func TestMapsReturn(t *testing.T) {
	for _, format := range []Format{XML, JSON} {
		text, _ := Encode(format, sample)
		if got, err := Decode(format, text); err != nil || !reflect.DeepEqual(got, sample) {
			t.Errorf("%s returns as %v: %v", text, got, err)
		}
	}
}

func TestLimits(t *testing.T) {
	for format, opening := range map[Format]string{XML: "<list>", JSON: `{"list":[`} {
		if _, err := Decode(format, []byte(strings.Repeat(opening, 1000))); !errors.Is(err, errTooDeep) {
			t.Errorf("%s: %v", opening, err)
		}
	}
	if _, err := Encode(XML, map[string]any{"k": make([]any, valuesMax)}); err == nil {
		t.Error("too many values were encoded")
	}
}

func FuzzDecode(f *testing.F) {
	for _, format := range []Format{XML, JSON} {
		text, _ := Encode(format, sample)
		f.Add(uint8(format), text)
	}
	f.Fuzz(func(t *testing.T, format uint8, text []byte) {
		entries, err := Decode(Format(format%2), text)
		if err != nil {
			return
		}
		if out, err := Encode(JSON, entries); err == nil && !json.Valid(out) {
			t.Errorf("invalid JSON: %s", out)
		}
		if out, _ := Encode(XML, entries); bytes.IndexByte(out, 0) >= 0 {
			t.Errorf("a zero byte would end the frame: %q", out)
		}
	})
}

func TestElementsAreCountedWhileReading(t *testing.T) {
	for format, unfinished := range map[Format]string{
		XML: "<map>" + strings.Repeat("<a/>", elementsMax), JSON: `{"map":[` + strings.Repeat("0,", elementsMax),
	} {
		if _, err := Decode(format, []byte(unfinished)); !errors.Is(err, errTooMany) {
			t.Errorf("format %d: %v", format, err)
		}
	}
}

func TestTextInACollectionIsRefused(t *testing.T) {
	for text, format := range map[string]Format{
		`{"map":"payload"}`: JSON, "<map>payload</map>": XML, `{"map":{"entry":{"string":"k","list":"payload"}}}`: JSON,
	} {
		if got, err := Decode(format, []byte(text)); err == nil {
			t.Errorf("%s became %v", text, got)
		}
	}
}
