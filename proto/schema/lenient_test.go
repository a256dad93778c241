package schema

import (
	"encoding/base64"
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
		wantError(t, s.Validate([]byte("{}"), nil), ErrPayload, "missing")
	}
}
