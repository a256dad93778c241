package schema

import (
	"fmt"
	"slices"
	"strings"
)

// decoderCase is a schema with its type, and an input with its value. Both are in the notation of package typedtest.
// A value that begins with "!" is part of an error.
type decoderCase struct {
	typ                            Type
	schema, columns, input, result string
}

func avroArray(items string) string { return `{"type":"array","items":` + items + `}` }

func withImports(body string) string {
	text := `syntax = "proto3";`
	for _, name := range []string{"any", "duration", "empty", "struct", "timestamp", "wrappers"} {
		text += fmt.Sprintf(`import "google/protobuf/%s.proto";`, name)
	}
	return text + "message M {" + strings.ReplaceAll(body, "wk.", "google.protobuf.") + "}"
}

func closed(properties string) string { return fmt.Sprintf(closedObject, properties) }

const (
	dateTimeString = `{"type":"string","format":"date-time"}`
	dateString     = `{"type":"string","format":"date"}`
	longMap        = `{"type":"map","values":"long"}`
)

var nines = strings.Repeat("9", 38)

// textCases have JSON as their input.
var textCases = slices.Concat(avroTextCases, protobufTextCases, jsonTextCases)

var avroTextCases = []decoderCase{
	{Avro, `"null"`, "string", `null`, "null"},
	{Avro, `"boolean"`, "bool", `true`, "1"},
	{Avro, `"int"`, "int", `-2147483648`, "-2147483648"},
	{Avro, `"long"`, "long", `-9223372036854775808`, "-9223372036854775808"},
	{Avro, `"float"`, "float", `1.5`, "1.5"},
	{Avro, `"double"`, "double", `"NaN"`, "NaN"},
	{Avro, `"string"`, "string", `"é"`, "'é'"},
	{Avro, `"bytes"`, "binary", `"\u0000ÿ"`, "0x00ff"},
	{Avro, `{"type":"fixed","name":"F","size":2}`, "binary", `"ab"`, "0x6162"},
	{Avro, enum(`["A","B"]`), "string", `"B"`, "'B'"},
	{Avro, avroArray(longs), "[[long]]", `[[1,2],[],[3]]`, "[[1 2] [] [3]]"},
	{Avro, longMap, "map[string]long", `{"b":1,"a":2}`, "map['a':2 'b':1]"},
	{Avro, record(``), "string", `{}`, "'{}'"},
	{Avro, withField(`"int","default":7`), "{a:int}", `{}`, "{7}"},
	{Avro, withField(`"int"`), "{a:int}", `{"a":1,"b":2}`, "!field b: the schema has no such field"},
	{Avro, avroArray(`["string","null"]`), "[string]", `["a",null,{"string":"b"}]`, "['a' null 'b']"},
	{Avro, `["int"]`, "int", `1`, "1"},
	{Avro, `["null"]`, "string", `null`, "null"},
	{Avro, avroArray(`["int","null",` + longs + `]`), "[{int:int array:[long]}]", `[1,null,[2]]`,
		"[{1 null} null {null [2]}]"},
	{Avro, `[{"type":"fixed","name":"a.F","size":1},{"type":"fixed","name":"b.F","size":1},` +
		`{"type":"fixed","name":"b.a_F","size":1}]`, "{a_F:binary b_F:binary a_F_2:binary}", `{"b.F":"x"}`,
		"{null 0x78 null}"},
	{Avro, linkedList("int"), "{next:string a:int}", `{"next":{"next":null,"a":1},"a":2}`, `{'{"next":null,"a":1}' 2}`},
	{Avro, withField(avroArray(`{"type":"record","name":"S","fields":[{"name":"r","type":["null","R"]},` +
		`{"name":"d","type":` + date + `}]}`)), "{a:[string]}", `{"a":[{"r":null,"d":1}]}`,
		`{['{"r":null,"d":"1970-01-02"}']}`},
	{Avro, record(`{"name":"a","type":{"type":"record","name":"S","fields":[{"name":"n","type":"int"}]}},` +
		`{"name":"b","type":"S"}`), "{a:{n:int} b:{n:int}}", `{"a":{"n":1},"b":{"n":2}}`, "{{1} {2}}"},
	{Avro, decimal(4, 2), "decimal(4,2)", `-99.99`, "-9999"},
	{Avro, fixedDecimal, "decimal(9,2)", `-1.28`, "-128"},
	{Avro, avroArray(decimal(38, 0)), "[decimal(38,0)]", "[" + nines + ",-" + nines + ",0]",
		"[" + nines + " -" + nines + " 0]"},
	{Avro, logicalFixed(20, `"decimal","precision":5`), "decimal(5,0)", `128`, "128"},
	{Avro, decimal(39, 1), "string", nines + ".5", "'" + nines + ".5'"},
	{Avro, decimal(1, 2), "binary", `{"raw":"a"}`, "0x61"},
	{Avro, logical("bytes", "big-decimal"), "string", `1.50`, "'1.50'"},
	{Avro, date, "date", `"1969-12-31"`, "-1"},
	{Avro, logical("int", "time-millis"), "time", `"23:59:59.999"`, "86399999000"},
	{Avro, logical("long", "time-micros"), "time", `1`, "1"},
	{Avro, millis, "timestamptz", `"1970-01-01T01:00:01.5+01:00"`, "1500000"},
	{Avro, logical("long", "timestamp-micros"), "timestamptz", `-1`, "-1"},
	{Avro, logical("long", "timestamp-nanos"), "long", `1001`, "1001"},
	{Avro, logical("long", "local-timestamp-millis"), "timestamp", `-1`, "-1000"},
	{Avro, logical("long", "local-timestamp-micros"), "timestamp", `1`, "1"},
	{Avro, logical("long", "local-timestamp-nanos"), "long", `1001`, "1001"},
	{Avro, logical("long", "unknown"), "long", `1`, "1"},
	{Avro, logical("string", "uuid"), "string", someUUID, "'123e4567-e89b-12d3-a456-426614174000'"},
	{Avro, logicalFixed(16, `"uuid"`), "string", someUUID, "'123e4567-e89b-12d3-a456-426614174000'"},
	{Avro, duration, "{months:long days:long milliseconds:long}",
		`"\u0001\u0000\u0000\u0000\u0002\u0000\u0000\u0000ÿÿÿÿ"`, "{1 2 4294967295}"},
}

var protobufTextCases = []decoderCase{
	{Protobuf, proto3("int32 a = 1; sint32 b = 2; sfixed32 c = 3; uint32 d = 4; fixed32 e = 5;"),
		"{a:int b:int c:int d:long e:long}", `{"a":-1,"b":-2,"c":-3,"d":4294967295,"e":4294967294}`,
		"{-1 -2 -3 4294967295 4294967294}"},
	{Protobuf, proto3("int64 a = 1; sint64 b = 2; sfixed64 c = 3; uint64 d = 4; fixed64 e = 5;"),
		"{a:long b:long c:long d:decimal(20,0) e:decimal(20,0)}",
		`{"a":-1,"b":-2,"c":-3,"d":"18446744073709551615","e":5}`, "{-1 -2 -3 18446744073709551615 5}"},
	{Protobuf, proto3("bool a = 1; float b = 2; double c = 3; string d_e = 4; bytes f = 5;"),
		"{a:bool b:float c:double d_e:string f:binary}", `{"a":true,"b":1.5,"c":-0.1,"dE":"é","f":"AP8="}`,
		"{1 1.5 -0.1 'é' 0x00ff}"},
	{Protobuf, proto3("enum E { option allow_alias = true; Z = 0; A = 1; B = 1; } repeated E a = 1; E b = 2;"),
		"{a:[string] b:string}", `{"a":["B",-7]}`, "{['A' '-7'] 'Z'}"},
	{Protobuf, proto3("int32 a = 1; optional int32 b = 2; optional int32 c = 3; string d = 4; repeated bool e = 5;"),
		"{a:int b:int c:int d:string e:[bool]}", `{"c":0}`, "{0 null 0 '' []}"},
	{Protobuf, proto2("optional int32 a = 1 [default = 5]; repeated group G = 2 { required bool b = 1; }"),
		"{a:int g:[{b:bool}]}", `{"g":[{"b":true}]}`, "{null [{1}]}"},
	{Protobuf, `edition = "2023"; message M { int32 a = 1; int32 b = 2 [features.field_presence = IMPLICIT]; }`,
		"{a:int b:int}", `{}`, "{null 0}"},
	{Protobuf, proto3("oneof o { int32 a = 1; string b = 2; }"), "{a:int b:string}", `{"a":0}`, "{0 null}"},
	{Protobuf, proto3("repeated float a = 1; repeated sfixed64 b = 2; repeated sint32 c = 3; repeated string d = 4;"),
		"{a:[float] b:[long] c:[int] d:[string]}", `{"a":[1,2],"b":[3,4],"c":[-300,5],"d":["","x"]}`,
		"{[1 2] [3 4] [-300 5] ['' 'x']}"},
	{Protobuf, proto3("message N { int32 n = 1; } map<uint64, N> a = 1; map<bool, string> b = 2; N c = 3;"),
		"{a:map[decimal(20,0)]{n:int} b:map[bool]string c:{n:int}}", `{"a":{"1":{"n":2},"3":{}},"b":{"false":"x"}}`,
		"{map[1:{2} 3:{0}] map[0:'x'] null}"},
	{Protobuf, proto3("repeated M sub_items = 1; int32 n = 2;"), "{sub_items:[string] n:int}",
		`{"subItems":[{"subItems":[{"n":1}]}]}`, `{['{"sub_items":[{"n":1}]}'] 0}`},
	{Protobuf, proto3(""), "string", `{}`, "'{}'"},
	{Protobuf, proto3("int32 a = 1;"), "{a:int}", `{"b":1}`, `!unknown field "b"`},
	{Protobuf, withImports("wk.Timestamp a = 1; wk.Timestamp b = 2; wk.Duration c = 3; wk.Empty d = 4;"),
		"{a:timestamptz b:timestamptz c:{seconds:long nanos:int} d:string}",
		`{"a":"1969-12-31T23:59:59.999998999Z","c":"1.5s","d":{}}`, "{-2 null {1 500000000} '{}'}"},
	{Protobuf, withImports("wk.Int32Value a = 1; wk.StringValue b = 2; wk.UInt64Value c = 3; wk.BoolValue d = 4;"),
		"{a:int b:string c:decimal(20,0) d:bool}", `{"a":0,"b":"x","c":"7"}`, "{0 'x' 7 null}"},
	{Protobuf, withImports("wk.Struct a = 1; wk.Value b = 2; wk.ListValue c = 3; wk.Any d = 4;"),
		"{a:string b:string c:string d:string}", `{"a":{"k":[1]},"b":"x","c":[null],"d":{"@type":"t/M","b":1}}`,
		`{'{"k":[1]}' '"x"' '[null]' '{"@type":"t/M","b":1}'}`},
}

var jsonTextCases = []decoderCase{
	{JSON, closed(`"z":` + str + `,"a/b %~":` + dateString + `,"n":` + num + `,"b":{"type":"boolean"}`),
		"{z:string a/b %~:date n:double b:bool}", `{"b":true,"n":1,"a/b %~":"1969-12-31"}`, "{null -1 1 1}"},
	{JSON, `{"items":` + integer + `}`, "[long]", `[9007199254740993,1.0,1e3]`, "[9007199254740993 1 1000]"},
	{JSON, integer, "long", `9223372036854775808`, "!not an integer of 64 bits"},
	{JSON, integer, "long", `"1"`, "!got string, want integer"},
	{JSON, `{"type":"integer","minimum":2}`, "long", `1`, "!minimum"},
	{JSON, num, "double", `1e400`, "!range of a double"},
	{JSON, str, "string", `"\ud800"`, "!half of a character"},
	{JSON, dateTimeString, "timestamptz", `"1970-01-01t01:00:01.0000019+01:00"`, "1000001"},
	{JSON, `{` + draft2020 + `,"type":"string","format":"date-time"}`, "timestamptz", `"1970-01-01T00:00:00z"`, "0"},
	{JSON, dateTimeString, "timestamptz", `"1970-01-01T00:00:00"`, "!not a date-time"},
	{JSON, dateString, "date", `"2026-02-30"`, "!not a date"},
	{JSON, `{"enum":["a",null]}`, "string", `"a"`, "'a'"},
	{JSON, `{"oneOf":[{"const":1},{"const":2}]}`, "long", `2`, "2"},
	{JSON, `{"enum":[1,2.5]}`, "double", `2.5`, "2.5"},
	{JSON, `{"type":["integer","null"]}`, "long", `null`, "null"},
	{JSON, `{"anyOf":[` + null + `,` + dateString + `]}`, "date", `"1970-01-02"`, "1"},
	{JSON, `{"oneOf":[` + closed(`"a":`+integer) + `,` + null + `]}`, "{a:long}", `{"a":1}`, "{1}"},
	{JSON, `{"anyOf":[` + dateString + `,` + str + `]}`, "string", `"x"`, "'x'"},
	{JSON, `{"type":["integer","string"]}`, "string", `"x"`, `'"x"'`},
	{JSON, `{"oneOf":[` + closed(`"a":true`) + `,` + closed(`"b":true`) + `]}`, "string", `{"a": 1}`, `'{"a":1}'`},
	{JSON, `true`, "string", `{"b": 1.50, "a": ["<"]}`, `'{"a":["<"],"b":1.50}'`},
	{JSON, null, "string", `null`, "null"},
	{JSON, `{"type":"object"}`, "string", `{}`, "'{}'"},
	{JSON, `{"type":"array"}`, "string", `[1]`, "'[1]'"},
	{JSON, `{"type":"array","items":[` + integer + `]}`, "string", `[1,"a"]`, `'[1,"a"]'`},
	{JSON, `{` + draft2020 + `,"prefixItems":[true],"items":` + integer + `}`, "string", `["a",1]`, `'["a",1]'`},
	{JSON, `{"type":"object","additionalProperties":` + integer + `}`, "map[string]long", `{"a":1,"b":2,"a":3}`,
		"map['a':3 'b':2]"},
	{JSON, `{"type":"object","additionalProperties":{}}`, "string", `{"a":1}`, `'{"a":1}'`},
	{JSON, `{"patternProperties":{"^x":true},"additionalProperties":` + integer + `}`, "string",
		`{"x":""}`, `'{"x":""}'`},
	{JSON, `{"items":{"properties":{"a":` + integer + `}}}`, "[{a:long _other:string}]", `[{"a":1},{"b":null}]`,
		`[{1 null} {null '{"b":null}'}]`},
	{JSON, `{"properties":{"a":` + integer + `}}`, "{a:long _other:string}", `5`, "!keywords imply"},
	{JSON, `{"properties":{"_other":` + integer + `}}`, "{_other:long _other_:string}", `{"_other":1,"b":2}`,
		`{1 '{"b":2}'}`},
	{JSON, `{"properties":{"a":true},"patternProperties":{"^x":true},"additionalProperties":false}`,
		"{a:string _other:string}", `{"x":1}`, `{null '{"x":1}'}`},
	{JSON, `{` + draft2020 + `,"allOf":[{"properties":{"a":` + num + `}}],"unevaluatedProperties":false}`,
		"{a:double}", `{"a":1}`, "{1}"},
	{JSON, `{` + draft2020 + `,"properties":{"a":true},"anyOf":[{"properties":{"b":true}},{"required":["a"]}],` +
		`"unevaluatedProperties":false}`, "{a:string _other:string}", `{"b":1}`, `{null '{"b":1}'}`},
	{JSON, `{"allOf":[{"$ref":"#/definitions/base"},{"properties":{"b":` + dateString + `,"n":` + integer + `}}],` +
		`"definitions":{"base":{"properties":{"z":` + str + `,"n":` + num + `}}}}`,
		"{z:string n:long b:date _other:string}", `{"z":"x","n":1}`, "{'x' 1 null null}"},
	{JSON, closed(`"kids":{"items":{"$ref":"#"}},"n":` + integer), "{kids:[string] n:long}", `{"kids":[{"n":1}]}`,
		`{['{"n":1}'] null}`},
	{JSON, `{"type":"array","items":{"$ref":"#"}}`, "[string]", `[[[]]]`, "['[[]]']"},
	{JSON, closed(`"a":` + closed(`"b":`+integer) + `,"c":{"$ref":"#/properties/a"}`), "{a:{b:long} c:{b:long}}",
		`{"c":{"b":1}}`, "{null {1}}"},
}

// binaryCases have valid encodings that FromJSON does not write.
var binaryCases = []decoderCase{
	{Avro, longs, "[long]", "\x02\x02\x03\x04\x04\x06\x02\x08\x00", "[1 2 3 4]"},
	{Avro, longMap, "map[string]long", "\x04\x02a\x02\x02b\x04\x02\x02a\x06\x00", "map['a':3 'b':2]"},
	{Avro, decimal(2, 0), "decimal(2,0)", "\x02\x64", "!too many digits"},
	{Avro, decimal(2, 0), "decimal(2,0)", "\x02\x9c", "!too many digits"},
	{Avro, decimal(2, 0), "decimal(2,0)", "\x00", "!malformed"},
	{Avro, decimal(38, 0), "decimal(38,0)", "\x20\x80" + strings.Repeat("\x00", 15), "!too many digits"},
	{Avro, decimal(39, 0), "string", "\x28" + strings.Repeat("\x01", 20), "!too many digits"},
	{Avro, logical("int", "time-millis"), "time", "\x01", "!time-millis -1 is out of range"},
	{Avro, logical("int", "time-millis"), "time", "\x80\xf0\xb2\x52", "!time-millis 86400000 is out of range"},
	{Avro, withField(millis), "{a:timestamptz}", strings.Repeat("\xff", 9) + "\x01", "!field a: timestamp-millis"},
	{Protobuf, proto3("int32 a = 1; bool b = 2;"), "{a:int b:bool}", "\x08\x01\x18\x05\x08\x02\x10\x07", "{2 1}"},
	{Protobuf, proto3("repeated int32 a = 1;"), "{a:[int]}", "\x08\x01\x0a\x02\x02\x03\x0a\x00\x08\x04", "{[1 2 3 4]}"},
	{Protobuf, proto3("message N { int32 a = 1; repeated int32 b = 2; } N n = 1;"), "{n:{a:int b:[int]}}",
		"\x0a\x04\x08\x01\x10\x02\x0a\x02\x10\x03", "{{1 [2 3]}}"},
	{Protobuf, proto3("message N { int32 a = 1; } oneof o { N n = 1; int32 i = 2; }"), "{n:{a:int} i:int}",
		"\x0a\x02\x08\x01\x10\x01\x0a\x00", "{{0} null}"},
	{Protobuf, proto2("map<int32, string> a = 1;"), "{a:map[int]string}",
		"\x0a\x03\x12\x01x\x0a\x02\x08\x01\x0a\x05\x08\x00\x12\x01y", "{map[0:'y' 1:'']}"},
	{Protobuf, proto2("optional string a = 1;"), "{a:string}", "\x0a\x01\xff", "!field a: the string is not valid"},
	{Protobuf, withImports("wk.Timestamp a = 1;"), "{a:timestamptz}", "\x0a\x08\x08\x80\x80\x80\x80\x80\x80\x01",
		"!a timestamp of"},
	{Protobuf, withImports("wk.Any a = 1;"), "{a:string}", "\x0a\x09\x0a\x03t/X\x12\x02\x08\x01",
		`{'{"@type":"t/X","@bytes":"CAE="}'}`},
}
