package schema

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

func wantRoundTrip(t testing.TB, s *Schema, text string) []byte {
	t.Helper()
	payload, err := s.FromJSON([]byte(text), nil)
	if err != nil {
		t.Errorf("%s: %v", text, err)
	} else if got, err := s.ToJSON(payload, nil); string(got) != text {
		t.Errorf("got %s, %v, want %s", got, err, text)
	}
	return payload
}

const longs = `{"type":"array","items":"long"}`

// encodings includes the examples of the Avro specification and the Protobuf encoding guide.
var encodings = []struct {
	typ                   Type
	schema, json, payload string
}{
	{Avro, record(`{"name":"a","type":"long"},{"name":"b","type":"string"}`), `{"a":27,"b":"foo"}`, "\x36\x06foo"},
	{Avro, longs, `[3,27]`, "\x04\x06\x36\x00"},
	{Avro, `["null","string"]`, `{"string":"a"}`, "\x02\x02a"},
	{Avro, `["int","long"]`, `{"long":1}`, "\x02\x02"},
	{Avro, `"null"`, `null`, ""},
	{Avro, `"long"`, `-9223372036854775808`, strings.Repeat("\xff", 9) + "\x01"},
	{Avro, `"float"`, `"-Infinity"`, "\x00\x00\x80\xff"},
	{Avro, `"double"`, `1.5`, "\x00\x00\x00\x00\x00\x00\xf8\x3f"},
	{Avro, `{"type":"map","values":"boolean"}`, `{"k":true}`, "\x02\x02k\x01\x00"},
	{Avro, `{"type":"fixed","name":"F","size":2}`, `"\u0000ÿ"`, "\x00\xff"},
	{Avro, `["null",{"type":"long","logicalType":"timestamp-millis"}]`, `{"long":1}`, "\x02\x02"},
	{Avro, decimal(5, 2), `"12"`, "\x0412"},
	{Avro, enum(`["A","B"]`), `"B"`, "\x02"},
	{Avro, linkedList("int"), `{"next":{"R":{"next":null,"a":1}},"a":2}`, "\x02\x00\x02\x04"},
	{Protobuf, proto3("int32 a = 1; string b = 2;"), `{"a":150,"b":"testing"}`, "\x08\x96\x01\x12\x07testing"},
	{Protobuf, proto3("repeated int32 a = 1; M m = 3;"), `{"m":{"a":[1,2]}}`, "\x1a\x04\x0a\x02\x01\x02"},
	{Protobuf, proto3("map<string, bool> a = 1;"), `{"a":{"k":true}}`, "\x0a\x05\x0a\x01k\x10\x01"},
	{Protobuf, proto3(""), `{}`, ""},
	{Protobuf, proto2("optional group G = 1 { required bool a = 1; }"), `{"g":{"a":true}}`, "\x0b\x08\x01\x0c"},
	{Protobuf, `import "google/protobuf/timestamp.proto"; message M { optional google.protobuf.Timestamp t = 1; }`,
		`{"t":"1970-01-01T00:00:01Z"}`, "\x0a\x02\x08\x01"},
	{JSON, `{"items":{"pattern":"^\\u0061"}}`, `["a",9007199254740993]`, `["a",9007199254740993]`},
}

func TestEncodings(t *testing.T) {
	for _, c := range encodings {
		s := mustParse(t, c.typ, c.schema)
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				// A nil payload would be a tombstone.
				if got := wantRoundTrip(t, s, c.json); string(got) != c.payload || got == nil {
					t.Errorf("%s: got %#v, want %q", c.json, got, c.payload)
				}
			})
		}
		wg.Wait()
	}
}

func TestAvroFromPlainJSON(t *testing.T) {
	s := mustParse(t, Avro, record(`{"name":"note","type":["null","string"]},{"name":"n","type":"int","default":1}`))
	if got, err := s.FromJSON([]byte(`{"note":"a"}`), nil); string(got) != "\x02\x02a\x02" {
		t.Errorf("got %q, %v", got, err)
	}
	for text, want := range map[string]string{
		`{"note":1}`: "note", `{"note":null,"typo":1}`: "typo", `{"note":null,"n":1.5}`: "1.5",
		`{"note":null,"n":2147483648}`: "2147483648", `{} {}`: "invalid JSON",
	} {
		_, err := s.FromJSON([]byte(text), nil)
		wantError(t, err, ErrPayload, want)
	}
}

func TestInvalidPayloads(t *testing.T) {
	const huge = "\xfe\xff\xff\xff\x0f"
	var deep []byte
	for range MaxDepth {
		deep = protowire.AppendBytes([]byte{0x0a}, deep)
	}
	for _, c := range []struct {
		typ                   Type
		schema, payload, want string
	}{
		{Avro, withField(`"string"`), huge, "field a: truncated"},
		{Avro, `"bytes"`, "\x01", "length -1"},
		{Avro, `"string"`, "\x02\xff", "UTF-8"},
		{Avro, `"int"`, "\x00\x00", "1 bytes follow"},
		{Avro, `"int"`, "\x80\x80\x80\x80\x10", "out of range"},
		{Avro, `"boolean"`, "\x02", "out of range"},
		{Avro, enum(`["A"]`), "\x02", "enum index 1"},
		{Avro, `["null"]`, "\x02", "union index 1"},
		{Avro, longs, huge, "truncated"},
		{Avro, longs, "\x01\x04\x02\x00", "stated size"},
		{Avro, `{"type":"array","items":"null"}`, huge + "\x00", "too complex"},
		{Avro, linkedList("int"), strings.Repeat("\x02", 1000), "levels deep"},
		{Protobuf, proto3("string a = 1;"), "\x0a" + huge, "field a: truncated"},
		{Protobuf, proto3("M m = 1; string a = 2;"), "\x0a\x03\x12\x01\xff", "field m.a: the string is not valid"},
		{Protobuf, proto3("string a = 1;"), "\x08\x01", "wire type"},
		{Protobuf, proto3("repeated float a = 1;"), "\x0a\x01\x00", "truncated"},
		{Protobuf, proto2("required bool a = 1;"), "\x10\x01", "field a: the required"},
		{Protobuf, proto3("M m = 1;"), string(deep), "levels deep"},
		{Protobuf, proto3(""), strings.Repeat("\x0b", 100_000), "field 1"},
		{Protobuf, proto3(""), "\x00", "tag"},
		{JSON, `{"properties":{"a":` + str + `}}`, `{"a":1}`, "'/a': got number, want string"},
		{JSON, `{}`, nest("[", "", "]", MaxDepth+1), "levels deep"},
		{JSON, integer, "1e999999999", "out of range"},
		{JSON, `{"pattern":"a++"}`, `"a"`, "cannot be checked"},
		{JSON, `{"pattern":"(?!a)"}`, `"b"`, "cannot be checked"},
		{JSON, `{"items":{"allOf":[{"$ref":"#"},{"$ref":"#"}]}}`, nest("[", "", "]", 60), "too complex"},
	} {
		s := mustParse(t, c.typ, c.schema)
		wantError(t, s.Validate([]byte(c.payload), nil), ErrPayload, c.want)
		_, err := s.ToJSON([]byte(c.payload), nil)
		wantError(t, err, ErrPayload, c.want)
	}
}

// Each level doubles the size of the default value.
func doublingDefaults(levels int) string {
	text := `{"type":"record","name":"R0","fields":[{"name":"a","type":"int","default":1}]}`
	for i := range levels {
		text = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s,"default":{}},`+
			`{"name":"b","type":"R%d","default":{}}]}`, i+1, text, i)
	}
	return text
}

func FuzzPayloads(f *testing.F) {
	var schemas []*Schema
	for i, c := range encodings {
		schemas = append(schemas, mustParse(f, c.typ, c.schema))
		f.Add(uint8(i), []byte(c.payload))
		f.Add(uint8(i), []byte(c.json))
	}
	f.Fuzz(func(t *testing.T, i uint8, data []byte) {
		s := schemas[int(i)%len(schemas)]
		invalid := s.Validate(data, nil)
		wantNoPanic(t, invalid)
		text, err := s.ToJSON(data, nil)
		if wantNoPanic(t, err); err == nil && (invalid != nil || !json.Valid(text)) {
			t.Errorf("converted to %s; validation: %v", text, invalid)
		}
		_, err = s.FromJSON(data, nil)
		wantNoPanic(t, err)
	})
}

func BenchmarkValidate(b *testing.B) {
	for typ, text := range map[Type]string{
		Avro: record(`{"name":"id","type":"int"},{"name":"note","type":"string"},` +
			`{"name":"n","type":` + longs + `}`),
		Protobuf: proto3("int32 id = 1; string note = 2; repeated int32 n = 3;"),
		JSON:     `{"properties":{"id":` + integer + `,"note":` + str + `,"n":{"items":` + integer + `}}}`,
	} {
		b.Run(string(typ), func(b *testing.B) {
			s := mustParse(b, typ, text)
			payload := wantRoundTrip(b, s, `{"id":12345,"note":"`+strings.Repeat("x", 90)+`","n":[1,2,3]}`)
			b.ReportAllocs()
			for b.Loop() {
				if err := s.Validate(payload, nil); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
