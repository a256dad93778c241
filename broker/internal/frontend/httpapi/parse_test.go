package httpapi

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

func valuesOf(body string) (values []string, err error) {
	text, err := toUTF8([]byte(body))
	if err != nil {
		return nil, err
	}
	err = eachItem(text, 3, true, func(it *item) error {
		f := it.fields(recordFields)
		values = append(values, string(f.content().Value))
		f.timestamp("timestamp", 0)
		return f.err
	})
	return values, err
}

func TestBodies(t *testing.T) {
	const a, b = `{"value":"é😀"}`, `{"value":12345678901234567890}`
	wide := func(order binary.AppendByteOrder) string {
		var out []byte
		for _, u := range utf16.Encode([]rune(byteOrderMark + a + "\r\n" + b)) {
			out = order.AppendUint16(out, u)
		}
		return string(out)
	}
	for _, body := range []string{
		a + "\n" + b, a + b, a + "\r" + b + "\r", "\r\n" + a + " \r\n\r\n" + b + "\r\n\x1a",
		"[\n" + a + " ,\n" + b + "\n]\n",
		byteOrderMark + a + "\n" + byteOrderMark + b, wide(binary.LittleEndian), wide(binary.BigEndian),
		"{\n \"v\\u0061lue\" : \"\\u00e9\\ud83d\\ude00\",\n \"timestamp\": \"2026-01-31 12:00:00+0100\"\n}" + b,
		`{"value_base64":"w6nwn5iA","key":null}` + b,
	} {
		if got, err := valuesOf(body); err != nil || !slices.Equal(got, []string{"é😀", "12345678901234567890"}) {
			t.Errorf("%q: %q, %v", body, got, err)
		}
	}
	for body, want := range map[string]string{
		" ":                                  "line 1: the body is empty",
		a + "\r\n\r\n{\"value\":1\r\n" + b:   "line 3: invalid JSON: expected a comma or }, found '{' at 4:1",
		a + "\r{\"value\":\"\xe9\"}":         "line 2: byte 0xe9",
		"[" + a + ",\n]":                     "line 2: invalid JSON",
		"[" + a:                              "found the end of the body",
		"2024-01-02":                         "expected the end of the line",
		a + a + a + "\n" + a:                 "line 2: the limit is 3",
		`{"total":1}`:                        "total: unknown field",
		`{"key":1}`:                          "value: is required",
		`{"value":1,"value":2}`:              "value: is given more than once",
		`{"value":1,"headers":[{}]}`:         "headers[0].name: is required",
		`{"value":1,"timestamp":"01/02/24"}`: "timestamp: ",
		strings.Repeat("[", 200):             "100 levels",
	} {
		if _, err := valuesOf(body); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", body, err, want)
		}
	}
}

// FuzzBody also compares the scanner with encoding/json.
func FuzzBody(f *testing.F) {
	for _, seed := range []string{`{"value":[-0.1e+2,true,null],"headers":[{"name":"a\u00e9\n"}]}`, "\xff\xfe1\x00",
		`{"token":"00","delay_ms":1}`, `"eight bytes \" and é more"`,
		`{"partition_id":0,"headers":[{"name":"a","value":"AA=="}],"key":{"type":"BINARY","data":"AA"}}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := valuesOf(string(b)); err != nil && (problemOf(err).status/100 != 4 || problemOf(err).line == 0) {
			t.Fatalf("not a client error with a line: %v", err)
		}
		s := scanner{text: b}
		s.space()
		valid := s.value(0)
		if s.space(); (valid && s.at == len(b)) != json.Valid(b) && !strings.Contains(s.want, "nesting") {
			t.Fatalf("encoding/json says valid: %t", json.Valid(b))
		}
		_ = eachItem(b, 10, true, func(it *item) error {
			_, _ = parseMessage(it, time.Time{})
			_, _ = parseSettlement(it)
			return nil
		})
	})
}

// FuzzRecord checks that a record that was read can be produced again, and cannot break out of its event.
func FuzzRecord(f *testing.F) {
	f.Add([]byte("\xff"), []byte("a\r\n\nid: \"\\\x01"))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		for _, e := range []encoding{"text", "base64", "json"} {
			text := append(e.appendRecord([]byte{'{'}, 0, &record.Record{Key: key, Value: value}), '}')
			if !json.Valid(text) || bytes.ContainsAny(text, "\r\n") {
				t.Fatalf("%q", text)
			}
			parsed := fieldsOf(text, recordFields)
			if r := parsed.content(); e != "json" && (!bytes.Equal(r.Key, key) || !bytes.Equal(r.Value, value)) {
				t.Fatalf("%s: %+v, %v", text, r, parsed.err)
			}
		}
	})
}

func FuzzCursor(f *testing.F) {
	f.Add("0123abcd_0-7_1-0")
	f.Fuzz(func(t *testing.T, text string) {
		if c, ok := parseCursor(text); ok {
			if again, ok := parseCursor(string(c.appendTo(nil))); !ok || !reflect.DeepEqual(c, again) {
				t.Fatalf("%v became %v", c, again)
			}
		}
	})
}

func TestStartingBrokerKeepsEventSourcesAlive(t *testing.T) {
	s := &endpoint{front: &server.Server{}, origins: origins{"*"}}
	for path, want := range map[string]int{"events": 200, "records": 503} {
		w := httptest.NewRecorder()
		s.serve(w, httptest.NewRequest("GET", "/v1/topics/a/"+path, nil), refuse(503, "starting"))
		if w.Code != want || w.Header().Get("Access-Control-Allow-Origin") != "*" ||
			want == 200 && !strings.HasPrefix(w.Body.String(), "retry: 1000\n") {
			t.Errorf("%s: %d %v %s", path, w.Code, w.Header(), w.Body)
		}
	}
}

func TestOrigins(t *testing.T) {
	for _, c := range []struct {
		flag, contentType, allowOrigin string
		write                          bool
	}{
		{"", "text/plain", "", false}, {"", jsonType, "", false}, {"https://other.test", jsonType, "", false},
		{"https://App.test:443/", "text/plain", "https://app.test", true},
		{"*", "text/plain", "*", false}, {"*", jsonType, "*", true},
	} {
		o, err := parseOrigins(strings.Fields(c.flag))
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil)
		r.Header = http.Header{"Origin": {"https://app.test"}, "Content-Type": {c.contentType}}
		o.answer(w, r)
		if err != nil || w.Header().Get("Access-Control-Allow-Origin") != c.allowOrigin || (o.check(r) == nil) != c.write {
			t.Errorf("%+v: %v, %v, %v", c, err, w.Header(), o.check(r))
		}
	}
	for _, bad := range []string{"app.test", "null", "https://*.test", "https://app.test/page"} {
		if _, err := parseOrigins([]string{bad}); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
