package mqadmin

import (
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/flotilla-log/flotilla/broker/api"
)

func export(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile("testdata/rabbitmq-4.2.json")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestFilesAsUsersSaveThem(t *testing.T) {
	text := export(t)
	want, unknown, err := parse([]byte(text), "")
	if err != nil || unknown != nil || want.Queues[0].Name != "café/1" ||
		want.Queues[1].Arguments["x-message-ttl"] != int64(600000) {
		t.Fatalf("%+v, %v, %v", want, unknown, err)
	}
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	for name, variant := range map[string]string{
		"byte-order mark": "\ufeff" + text, "UTF-16": utf16, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"),
		"quoted booleans":  strings.ReplaceAll(text, "true", `"true"`),
		"tags in a string": strings.ReplaceAll(text, `["a", "b"]`, `"a, b"`),
	} {
		if got, _, err := parse([]byte(variant), ""); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestMalformedFiles(t *testing.T) {
	for text, want := range map[string]string{
		"": "invalid JSON", "{\n\"queues\": [,]}": "line 2", "[]": "cannot be a JSON array",
		`{"error":"not_authorised"}`:                               "not a definitions file",
		"{\"queues\":[{\"name\":\"caf\xe9\"}]}":                    "UTF-8",
		`{"queues":[{"name":"a"}]}`:                                "entry 1 of queues needs a vhost",
		`{"queues":[{"durable":"yes"}]}`:                           "true or false",
		`{"policies":[{"name":"a","vhost":"/"}]}`:                  "pattern",
		`{"queues":[{"arguments":{"n":1e999}}]}`:                   "out of range",
		`{"queues":[` + strings.Repeat("{},", maxObjects) + `{}]}`: "the limit is",
	} {
		_, _, err := parse([]byte(text), "")
		if api.CodeOf(err) != api.CodeInvalidRequest || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50q: %v", text, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(export(f))
	f.Add(`{"queues":[{"name":"a","vhost":"/","arguments":{"a":[1.0,9007199254740993,null,{}]}}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		file, _, err := parse([]byte(text), "")
		if err != nil {
			return
		}
		for _, p := range file.Permissions {
			patternsOf(p.Read)
		}
		for _, q := range file.Queues {
			var back Table
			if json.Unmarshal([]byte(q.Arguments.String()), &back) == nil && !reflect.DeepEqual(back, q.Arguments) {
				t.Errorf("%#v came back as %#v", q.Arguments, back)
			}
		}
	})
}
