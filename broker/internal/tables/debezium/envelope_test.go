package debezium

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/tables/connectjson"
	"github.com/flotilla-log/flotilla/proto/schema"
)

// unwrap reads an event of a table with the column id, and the column c, whose schema has the given attributes.
func unwrap(t *testing.T, column, payload string) (Event, error) {
	t.Helper()
	row := `"type":"struct","fields":[{"field":"id","type":"int32"},{"field":"c",` + column + `}]`
	m, err := new(connectjson.Reader).Read([]byte(`{"schema":{"type":"struct","fields":[{"field":"before",` + row +
		`},{"field":"after",` + row + `},{"field":"op","type":"string"},` +
		`{"field":"source","type":"struct","fields":[{"field":"ts_ms","type":"int64"},` +
		`{"field":"connector","type":"string"}]}]},"payload":` + payload + `}`))
	if err != nil {
		t.Fatal(err)
	}
	v, err := m.Decoder.Decode(m.Payload)
	if err != nil {
		t.Fatal(err)
	}
	return Unwrap(m.Decoder.Type(), v)
}

const text = `"type":"string"`

func TestOperations(t *testing.T) {
	for payload, want := range map[string]string{
		`{"op":"c","after":{"id":1},"source":{"ts_ms":5}}`:                "c 5000 1",
		`{"op":"r","after":{"id":1},"source":{"ts_ms":9000000000000000}}`: "r 0 1",
		`{"op":"u","before":{"id":1},"after":{"id":2}}`:                   "u 0 2",
		`{"op":"d","before":{"id":1}}`:                                    "d 0 1",
		`{"op":"d"}`:                                                      "d 0",
		`{"op":"t"}`:                                                      "t 0",
		`{"op":"m"}`:                                                      errMessage.Error(),
		`{"after":{"id":1}}`:                                              errNoEnvelope.Error(),

		`{"op":"u"}`:     `the change event has the operation "u", but no row in the field after`,
		`{"op":"draft"}`: `the change event has the unknown operation "draft"`,
	} {
		e, err := unwrap(t, text, payload)
		got := fmt.Sprintf("%c %d", e.Op, e.Time.Int)
		if e.Type != nil {
			got += fmt.Sprint(" ", e.Row.Items[0].Int)
		}
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", payload, got, want)
		}
	}
}

func TestUnavailableValues(t *testing.T) {
	array := func(items string) string { return `"type":"array","items":{` + items + `}` }
	numbers := func(of string) string { return strings.ReplaceAll(fmt.Sprint([]byte(of)), " ", ",") }
	const quoted = `"` + placeholder + `"`
	const decimal = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`
	inBase64 := `"` + base64.StdEncoding.EncodeToString([]byte(placeholder)) + `"`
	for _, c := range []struct {
		op, column, value string
		unavailable       bool
	}{
		{"u", text, quoted, true},
		{"c", text, quoted, true},
		{"u", `"type":"bytes"`, inBase64, true},
		{"u", text, inBase64, true},
		{"u", text, `"` + hex.EncodeToString([]byte(placeholder)) + `"`, true},
		{"u", text, fmt.Sprintf("%q", placeholderHstore), true},
		{"u", `"type":"map","keys":{` + text + `},"values":{` + text + `}`, placeholderHstore, true},
		{"u", array(text), `[` + quoted + `]`, true},
		{"u", array(text), `["` + placeholderUUID + `"]`, true},
		{"u", array(`"type":"int64"`), numbers(placeholder), true},
		{"u", array(`"type":"double"`), numbers(placeholder), true},
		{"u", array(decimal), numbers(placeholder), true},

		{"r", text, quoted, false},
		{"u", text, `"about ` + placeholder + `"`, false},
		{"u", array(text), `[` + quoted + `,"b"]`, false},
		{"u", array(`"type":"int64"`), numbers(strings.Repeat("_", len(placeholder))), false},
		{"u", array(`"type":"int64"`), numbers("a" + placeholder[1:]), false},
	} {
		e, err := unwrap(t, c.column, `{"op":"`+c.op+`","after":{"id":1,"c":`+c.value+`}}`)
		if err != nil {
			t.Fatal(err)
		}
		err = e.ClearUnavailable()
		reported := err != nil && strings.Contains(err.Error(), "value of c,")
		if reported != c.unavailable || e.Row.Items[1].Null != c.unavailable || e.Row.Items[0].Int != 1 {
			t.Errorf("%+v: got %+v, %v", c, e.Row, err)
		}
	}
}

func TestNullsThatMayBeLargeValues(t *testing.T) {
	const (
		array    = `"type":"array","items":{"type":"double"}`
		geometry = `"type":"struct","name":"io.debezium.data.geometry.Geometry","fields":[{"field":"wkb","type":"bytes"}]`
		bits     = `"type":"bytes","name":"io.debezium.data.Bits","parameters":{"length":`
		update   = `"op":"u","source":{"connector":"postgresql"}`
	)
	for _, c := range []struct {
		event, column, value string
		doubtful             bool
	}{
		{update, array, "null", true},
		{update, geometry, "null", true},
		{update, bits + `"5000"}`, "null", true},
		{update, bits + `"12"}`, "null", false},
		{update, `"type":"array","items":{"type":"string","name":"io.debezium.data.Uuid"}`, "null", false},
		{update, array, "[]", false},
		{update, text, "null", false},
		{update + `,"before":{"id":1}`, array, "null", false},
		{`"op":"c"`, array, "null", false},
		{`"op":"u","source":{"connector":"spanner"}`, array, "null", false},
	} {
		e, err := unwrap(t, c.column, `{`+c.event+`,"after":{"id":1,"c":`+c.value+`}}`)
		if err != nil {
			t.Fatal(err)
		}
		err = e.ClearUnavailable()
		if (err != nil) != c.doubtful || err != nil && !strings.Contains(err.Error(), "the null in c may") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestPlaceholdersInJSONText(t *testing.T) {
	s, err := schema.Parse(schema.JSON, `{"properties":{"any":{},"after":{"properties":{"c":{"type":"string"}}}}}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	d, err := s.AnnotatedDecoder(nil)
	if err != nil {
		t.Fatal(err)
	}
	for row, found := range map[string]bool{`{"any":%q}`: true, `{"any":[%q]}`: true, `{"undeclared":%q}`: true,
		`{"after":{"c":%q}}`: false, `{"before":{"c":%q}}`: false} {
		v, err := d.Decode(fmt.Appendf(nil, row, placeholder))
		if err != nil {
			t.Fatal(err)
		}
		err = ClearPlaceholders(d.Type(), v)
		if (err != nil) != found {
			t.Errorf("%s: got %v", row, err)
		}
	}
}
