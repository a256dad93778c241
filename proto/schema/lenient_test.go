package schema

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
)

func TestLaxAvroSchemasDecode(t *testing.T) {
	for _, c := range []struct{ schema, json, payload, flaw string }{
		{`["null",{"type":"record","name":"R","namespace":"a-b.\"1","fields":[{"name":"größe","type":"int"}]}]`,
			`{"a-b.\"1.R":{"größe":1}}`, "\x02\x02", ""},
		{withField(`"array","items":"string"`), `{"a":["x"]}`, "\x02\x02x\x00", "must nest its type"},
		{record(`{"name":"a","type":"enum","symbols":["A","B"]},{"name":"b","type":["null","a"]}`),
			`{"a":"B","b":{"a":"A"}}`, "\x02\x02\x00", "must nest its type"},
		{`{"type":"fixed","name":"F","size":"2"}`, `"ab"`, "ab", "without quotes"},
		{record(`{"name":"a-\"","type":"int"}`), `{"a-\"":1}`, "\x02", "invalid name"},
	} {
		s := mustParse(t, Avro, c.schema)
		if got := wantRoundTrip(t, s, c.json); string(got) != c.payload {
			t.Errorf("%s: got %q", c.schema, got)
		}
		wantLax(t, s, true)
		if err := s.Conforms(); c.flaw != "" {
			wantError(t, err, ErrInvalid, c.flaw)
		} else if err != nil {
			t.Error(err)
		}
	}
}

// laxProtobuf has files that Confluent's registry accepts and protoc does not.
var laxProtobuf = []string{
	proto3(`string a = 1 [(confluent.field_meta) = { tags: ["SECRET"] }];`),
	proto3(`string a = 1 [(validate.rules).string.min_len = 1, (x) = 2, deprecated = true, (y) = {z: 1}];`),
	proto3(`option (x) = 1; option unknown = "a"; string a = 1 [(x) = 1]; enum E { A = 0 [(y) = B]; }`),
	proto3(`string a = 1 [default = "x"];`),
	proto3(`string a = 1; google.protobuf.Timestamp t = 2; .google.type.Money m = 3; confluent.type.Variant v = 4;`),
	proto3(`string a = 1 [(x) = 1]; repeated .M.BEntry b = 2;
		message BEntry { option map_entry = true; string key = 1; int32 value = 2; }`),
	`syntax = "proto3"; package shop-db.2024; message M { string a = 1; .shop-db.2024.M m = 2; }`,
	proto3(`string a = 1 [(x) = [1e-5, {y: ["]"]}], deprecated = true];`),
	"\ufeff" + `syntax = "proto3"; import "gogoproto/gogo.proto"; /* é */ option (gogoproto.sizer_all) = true;
		message M { string a = 1 [(gogoproto.nullable) = false]; } // the end`,
	`syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/any.proto";
		message M { string a = 1; } service S { rpc C(M) returns (M) { option (google.api.http) = { get: "/" }; } }`,
}

func TestLaxProtobufDecodes(t *testing.T) {
	for _, text := range laxProtobuf {
		s := mustParse(t, Protobuf, text)
		if s.Text() != text {
			t.Errorf("%s is stored as %s", text, s.Text())
		}
		wantRoundTrip(t, s, `{"a":"x"}`)
		wantStable(t, s)
		wantLax(t, s, true)
		if !s.Equivalent(mustParse(t, Protobuf, strings.ReplaceAll(text, " = ", "="))) {
			t.Errorf("white space changes %s", text)
		}
	}
	descriptor, _ := base64.StdEncoding.DecodeString(mustParse(t, Protobuf, laxProtobuf[0]).Serialized())
	if !strings.Contains(string(descriptor), "SECRET") {
		t.Error("the descriptor lacks the tag")
	}
	first := mustParse(t, Protobuf, proto3("int32 a = 1 [(x) = 1]; int32 b = 2;"))
	for _, other := range []string{"int32 a = 1 [(x) = 2]; int32 b = 2;", "int32 a = 1; int32 b = 2 [(x) = 1];"} {
		if first.Equivalent(mustParse(t, Protobuf, proto3(other))) {
			t.Errorf("the option of %s is ignored", other)
		}
	}
}

func TestLaxProtobufReferences(t *testing.T) {
	s := mustParse(t, Protobuf, `import "a.proto"; message M { optional A a = 1; optional B b = 2; }`,
		Reference{"a.proto", `import "b.proto"; message A { optional B b = 1 [(x) = 1]; }`},
		Reference{"b.proto", `message B { optional google.protobuf.Duration d = 1; }`})
	wantRoundTrip(t, s, `{"a":{"b":{"d":"1s"}},"b":{}}`)
	wantLax(t, s, true)
}

func TestLaxJSONSchemas(t *testing.T) {
	for _, text := range []string{
		`{"$schema":"http://example.com/own","required":["a"],"$comment":1,"items":{"$schema":"x"}}`,
		`{"required":["a","a"],"properties":{"a":{"enum":[1,1],"type":["integer","integer"],"examples":1}}}`,
		`{"$schema":"http://json-schema.org/draft-04/schema#","required":[],"allOf":[{"required":["a","a"]}]}`,
	} {
		s := mustParse(t, JSON, text)
		if wantRoundTrip(t, s, `{"a":1}`); s.Text() != text {
			t.Errorf("%s is stored as %s", text, s.Text())
		}
		wantLax(t, s, true)
		wantError(t, s.Validate([]byte("{}"), nil), ErrPayload, "missing")
	}
}

func wantLax(t *testing.T, s *Schema, want bool) {
	t.Helper()
	if s.Lax() != want {
		t.Errorf("Lax is %v for %s", s.Lax(), s.Text())
	}
}

func TestLax(t *testing.T) {
	for _, text := range protobufFiles {
		wantLax(t, mustParse(t, Protobuf, text), false)
	}
	wantLax(t, mustParse(t, Protobuf, `import "confluent/type/variant.proto"; message M {}`), true)
	wantLax(t, mustParse(t, JSON, `{"required":[],"$comment":"c","pattern":"(?!a)"}`), false)
	wantLax(t, mustParse(t, JSON, `{"pattern":"a++"}`), true)
	wantLax(t, mustParse(t, Avro, withField(`"R","default":{}`)), true)
	wantLax(t, mustParse(t, Avro, `"R"`, Reference{"a", withField(`"F"`)}, Reference{"b", fixedDecimal}), false)
}

// Each record uses the next one before its definition, so the types in place would be nested 5,000 levels deep.
func TestChainOfForwardReferences(t *testing.T) {
	var chain strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&chain, `{"type":"record","name":"R%d","fields":[{"name":"a","type":["null","R%d"]}]},`, i, i+1)
	}
	s := mustParse(t, Avro, `"R0"`, Reference{"R0", "[" + chain.String() + `{"type":"fixed","name":"R5000","size":1}]`})
	wantRoundTrip(t, s, `{"a":null}`)
	_, err := s.Resolved()
	wantError(t, err, ErrInvalid, "levels deep")
}

// A search to the end of the text for each of these would take hours.
func TestUnclosedProtobufTokens(t *testing.T) {
	for _, token := range []string{`/*a`, `a\"`, `a\'`} {
		_, err := Parse(Protobuf, strings.Repeat(token, 200_000), nil)
		wantError(t, err, ErrInvalid, "")
	}
}
