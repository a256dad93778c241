package schema

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/structpb"
)

func wantError(t *testing.T, err, kind error, text string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %v with %q", err, kind, text)
	}
}

// Stored fingerprints depend on these texts. A change makes a registered schema look new.
func TestStoredText(t *testing.T) {
	for _, c := range []struct {
		typ                     Type
		given, text, normalized string
	}{
		{Avro, ` {"type": "string"}`, `"string"`, `"string"`},
		{Avro, `{"z":1, "b":2, "name":"n.R", "doc":"<\u00e9>", "type":"record",
			"fields":[{"default":null, "type":["null","n.R"], "name":"a"}]}`,
			`{"type":"record","name":"R","namespace":"n","doc":"<é>",` +
				`"fields":[{"name":"a","type":["null","R"],"default":null}],"z":1,"b":2}`,
			`{"type":"record","name":"R","namespace":"n","doc":"<é>",` +
				`"fields":[{"name":"a","type":["null","R"],"default":null}],"b":2,"z":1}`},
		// Avro's Java library would drop the doc and the order, and write 1.5 and 1.0.
		{Avro, withField(`{"doc":"d","type":"float"},"x":1.50,"order":"ascending","default":1`),
			withField(`{"type":"float","doc":"d"},"default":1,"order":"ascending","x":1.50`),
			withField(`{"type":"float","doc":"d"},"default":1,"order":"ascending","x":1.50`)},
		{JSON, `{ "type": "number", "default": 9007199254740993 }`,
			`{"type":"number","default":9007199254740993}`, `{"default":9007199254740993,"type":"number"}`},
		{Protobuf, proto3("M b=2; /* comment */ int32 a=1 [deprecated=true];"),
			"syntax = \"proto3\";\n\nmessage M {\n  .M b = 2;\n  int32 a = 1 [deprecated = true];\n}\n",
			"syntax = \"proto3\";\n\nmessage M {\n  int32 a = 1 [deprecated = true];\n  .M b = 2;\n}\n"},
	} {
		s := mustParse(t, c.typ, c.given)
		n, err := s.Normalize()
		if err != nil {
			t.Fatal(err)
		}
		if s.Text() != c.text || n.Text() != c.normalized {
			t.Errorf("got %s and %s, want %s and %s", s.Text(), n.Text(), c.text, c.normalized)
		}
		if (s.Fingerprint() == n.Fingerprint()) != (c.text == c.normalized) {
			t.Errorf("the fingerprint of %s does not follow its text", c.text)
		}
	}
	const want = "b97955ad5fe5ef560395c1fa1a1d1c90e91af2fa2b69acad51b8ee157b9ce41d"
	if got := fmt.Sprintf("%x", mustParse(t, "", `"int"`).Fingerprint()); got != want {
		t.Errorf("fingerprint %s, want %s", got, want)
	}
}

var protobufFiles = []string{
	`syntax = "proto2"; package p; import public "google/protobuf/descriptor.proto";
	option (tags) = "a"; option (tags) = "é\n";
	extend google.protobuf.FileOptions { repeated string tags = 5000; }
	message M { reserved 20 to 30, 15; reserved "old"; extensions 100 to max;
	  optional bytes b = 1 [default = "\377\0\""]; optional float f = 2 [default = -inf, json_name = "F"];
	  repeated group G = 3 { required E e = 1 [default = B]; } oneof o { group H = 4 {} }
	  enum E { option allow_alias = true; A = 5; B = -1; C = 5; reserved 7 to 9; } }
	extend M { optional group X = 100 {} }
	service S { rpc Call(stream M) returns (M) { option deprecated = true; } }`,
	`syntax = "proto3"; import "google/type/money.proto"; import "confluent/meta.proto";
	import "confluent/type/decimal.proto"; import "google/type/datetime.proto"; import "google/protobuf/duration.proto";
	message M { optional google.type.Money unit_price = 2; confluent.type.Decimal d = 1
	  [(confluent.field_meta) = {params: [{key: "s", value: "2"}, {key: "p", value: "8"}], tags: ["PII"]}]; }`,
	`edition = "2023"; option features.field_presence = IMPLICIT;
	message M { reserved old; M m = 1 [features.message_encoding = DELIMITED]; repeated int32 r = 2;
	  int32 q = 3 [features.field_presence = LEGACY_REQUIRED]; }`,
}

func TestProtobufFilesRoundTrip(t *testing.T) {
	for _, text := range protobufFiles {
		wantStable(t, mustParse(t, Protobuf, text))
	}
	if text := mustParse(t, Protobuf, protobufFiles[1]).Text(); !strings.Contains(text, `tags: "PII"`) {
		t.Errorf("the custom option is lost: %s", text)
	}
}

func TestDescriptorsSurviveAsText(t *testing.T) {
	for _, file := range []protoreflect.FileDescriptor{
		structpb.File_google_protobuf_struct_proto, descriptorpb.File_google_protobuf_descriptor_proto,
	} {
		want, got := protodesc.ToFileDescriptorProto(file), new(descriptorpb.FileDescriptorProto)
		raw, _ := proto.Marshal(want)
		text := mustParse(t, Protobuf, base64.StdEncoding.EncodeToString(raw)).Text()
		raw, _ = base64.StdEncoding.DecodeString(mustParse(t, Protobuf, text).Serialized())
		want.Name = proto.String("default")
		if err := proto.Unmarshal(raw, got); err != nil || !proto.Equal(got, want) {
			t.Errorf("%s changed: %v", file.Path(), err)
		}
	}
}

func TestExplicitMapEntries(t *testing.T) {
	got := mustParse(t, Protobuf, proto3(`repeated .M.TagsEntry tags = 1;
		message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; }`))
	if want := mustParse(t, Protobuf, proto3("map<string, int32> tags = 1;")); got.Text() != want.Text() {
		t.Errorf("got %s, want %s", got.Text(), want.Text())
	}
}

func TestMessageIndexes(t *testing.T) {
	s, err := mustParse(t, Protobuf, `syntax = "proto3"; package p; message Z {}
		message M { message B {} map<bool, B> y = 2; message A { bool a = 1; } map<bool, B> x = 1; }`).Normalize()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][]int{"": {0}, "p.M": {1}, "M.B": {1, 0}, ".p.M.A": {1, 2}, "M.x": nil} {
		if got, err := s.MessageIndexes(name); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%q: got %v, %v, want %v", name, got, err, want)
		}
	}
	if got, err := s.ToJSON([]byte{8, 1}, []int{1, 2}); string(got) != `{"a":true}` {
		t.Errorf("got %s, %v", got, err)
	}
	wantError(t, s.Validate(nil, []int{2}), ErrPayload, "no message at index 2")
}

func TestReferences(t *testing.T) {
	for _, c := range []struct {
		typ          Type
		text         string
		middle, leaf Reference
		rule, path   string
	}{
		{Avro, withField(`"x.A"`),
			Reference{"x.A", `{"type":"record","name":"x.A","fields":[{"name":"b","type":"B"}]}`},
			Reference{"x.B", `{"type":"record","name":"x.B","fields":[{"name":"c","type":"string"}]}`},
			"TYPE_MISMATCH", "x.B.c"},
		{Protobuf, `import "a.proto"; message M { optional A a = 1; }`,
			Reference{"a.proto", `import "x/b.proto"; message A { optional B b = 1; }`},
			Reference{"x/b.proto", `message B { optional string c = 1; }`},
			"FIELD_SCALAR_KIND_CHANGED", "B.c"},
		{JSON, `{"$id":"app://shop/v1/order.json","properties":{"a":{"$ref":"a.json"}}}`,
			Reference{"a.json", `{"properties":{"b":{"$ref":"urn:b#/definitions/b"}}}`},
			Reference{"urn:b", `{"definitions":{"b":{"properties":{"c":{"type":"string"}}}}}`},
			"TYPE_CHANGED", "urn:b#/definitions/b/properties/c"},
	} {
		t.Run(string(c.typ), func(t *testing.T) {
			c.middle.Text = mustParse(t, c.typ, c.middle.Text, c.leaf).Serialized()
			s := mustParse(t, c.typ, c.text, c.middle, c.leaf, c.middle)
			wantRoundTrip(t, s, `{"a":{"b":{"c":"x"}}}`)
			_, err := Parse(c.typ, c.text, []Reference{c.middle})
			wantError(t, err, ErrInvalid, strings.TrimPrefix(c.leaf.Name, "x."))
			c.leaf.Text = strings.NewReplacer(`"string"`, `"null"`, "string", "bool").Replace(c.leaf.Text)
			wantRule(t, mustParse(t, c.typ, c.text, c.leaf, c.middle), s, c.rule, c.path)
		})
	}
}

func TestReferencesAreNeverFetched(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("fetched") }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "schema")
	if err := os.WriteFile(file, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, target := range []string{server.URL, "file://" + file, file} {
		mustParse(t, JSON, fmt.Sprintf(`{"$schema":%q}`, target))
		mustParse(t, Protobuf, fmt.Sprintf(`import %q;`, target))
		for layout, typ := range map[string]Type{
			`{"$ref":%q}`: JSON, `import %q; message M { optional N n = 1; }`: Protobuf,
		} {
			_, err := Parse(typ, fmt.Sprintf(layout, target), nil)
			wantError(t, err, ErrInvalid, "not among the schema's references")
		}
	}
}

func nest(opening, inner, closing string, n int) string {
	return strings.Repeat(opening, n) + inner + strings.Repeat(closing, n)
}

func TestInvalidSchemas(t *testing.T) {
	var list strings.Builder
	for i := range 20_000 {
		fmt.Fprintf(&list, `"a%d",`, i)
	}
	aliases := list.String()
	for _, c := range []struct {
		typ        Type
		text, want string
	}{
		{"XML", "{}", "unknown type"},
		{Protobuf, " ", "empty"},
		{Avro, `"int"` + strings.Repeat(" ", MaxBytes), "larger than"},
		{Avro, `"int" 1`, "invalid JSON"},
		{Avro, nest(`{"type":"array","items":`, `"int"`, "}", MaxDepth+1), "levels deep"},
		{Avro, doublingDefaults(30), "too complex"},
		{Avro, enum(`[],"namespace":"` + strings.Repeat("n", 1000) + `","aliases":[` + aliases + `"a"]`), "too complex"},
		{JSON, nest(`{"$id":"`+strings.Repeat("x", 1000)+`/","not":`, "{}", "}", 5), "$id"},
		{JSON, `{"$schema":"https://json-schema.org/draft/2019-09/schema","not":{"type":"text"}}`, "/type"},
		{JSON, `{"type":"text"}`, "/type"},
		{JSON, `{"pattern":"("}`, "missing closing"},
		{JSON, `{"pattern":"` + strings.Repeat("a{999}", 300) + `"}`, "too large"},
		{JSON, `{"maximum":1e999999}`, "out of range"},
		{JSON, `{"allOf":[{"$ref":"#"}]}`, "loop"},
		{JSON, `{"allOf":[` + strings.Repeat("{},", 10_000) + `{}]}`, "subschemas"},
		{Protobuf, proto3("\nMissing a = 1;"), "2:1"},
		{Protobuf, `import "default";`, "cycle"},
		{Protobuf, "AAAA", "FileDescriptorProto"},
		{Protobuf, nest("message M {", "", "}", 50_000), "levels deep"},
	} {
		_, err := Parse(c.typ, c.text, nil)
		wantError(t, err, ErrInvalid, c.want)
	}
	for text, want := range map[string]string{
		"{}": "100 references", nest(" ", "{}", "", 50_000): "references are larger",
	} {
		var refs []Reference
		for i := range MaxReferences + 1 {
			refs = append(refs, Reference{fmt.Sprint(i), text})
		}
		_, err := Parse(JSON, "{}", refs)
		wantError(t, err, ErrInvalid, want)
	}
}

func TestInvalidAvroDefaultCountsAsNone(t *testing.T) {
	s := mustParse(t, Avro, withField(`"string","default":null`))
	wantStable(t, s)
	_, err := s.FromJSON([]byte("{}"), nil)
	wantError(t, err, ErrPayload, "no default")
	problems := Check(s, mustParse(t, Avro, `{"type":"record","name":"R","fields":[]}`))
	if !strings.Contains(fmt.Sprint(problems), "no valid default") || !strings.Contains(s.Text(), `"default":null`) {
		t.Errorf("%s: %v", s.Text(), problems)
	}
}

// wantStable checks that every form of s can be parsed again and means the same.
func wantStable(t *testing.T, s *Schema) {
	t.Helper()
	for _, text := range []string{s.Text(), s.Serialized()} {
		again := mustParse(t, s.Type(), text)
		// A descriptor lacks the undeclared options of a source that is stored as given.
		asGiven := s.Type() == Protobuf && text != s.Text() && mustParse(t, Protobuf, s.Text()+" ").Text() != s.Text()
		if again.Fingerprint() != s.Fingerprint() && !asGiven {
			t.Errorf("%s became %s", s.Text(), again.Text())
		}
	}
	n, err := s.Normalize()
	if err != nil {
		t.Fatal(err)
	}
	if again, err := n.Normalize(); err != nil || again.Text() != n.Text() {
		t.Errorf("normalizing %s again changes it: %v", n.Text(), err)
	}
	if Check(s, s) == nil { // an ambiguous alias keeps an Avro schema from reading its own data
		wantCompatible(t, n, s)
	}
}

func FuzzSchemas(f *testing.F) {
	for i, format := range formats {
		for _, c := range format.cases {
			f.Add(uint8(i), c.rejected, c.writer)
		}
	}
	for _, text := range protobufFiles {
		f.Add(uint8(1), text, mustParse(f, Protobuf, text).Serialized())
	}
	f.Fuzz(func(t *testing.T, format uint8, reader, writer string) {
		var parsed []*Schema
		for _, text := range []string{reader, writer} {
			s, err := Parse(formats[int(format)%len(formats)].typ, text, nil)
			if wantNoPanic(t, err); err != nil {
				return
			}
			wantStable(t, s)
			parsed = append(parsed, s)
		}
		for _, i := range Check(parsed[0], parsed[1]) {
			if i.Path == "" || i.Rule == "" || i.Detail == "" {
				t.Errorf("incomplete: %v", i)
			}
		}
	})
}

func wantNoPanic(t *testing.T, err error) {
	t.Helper()
	if err != nil && strings.Contains(err.Error(), ": internal error: ") {
		t.Fatal(err)
	}
}
