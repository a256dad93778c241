package evolution

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/proto/schema"
)

func TestChangesOfASchema(t *testing.T) {
	const (
		a     = `{"type":"record","name":"A","fields":[{"name":"x","type":"int"}]}`
		b     = `{"type":"record","name":"B","fields":[{"name":"x","type":"int"}]}`
		empty = `{"type":"record","name":"A","fields":[]}`
		x     = `{"c":{"x":1}}`
	)
	avro := func(text string) source { return source{schema.Avro, text} }
	value := func(body string) source {
		return source{schema.Protobuf, `syntax="proto3"; message Value {` + body + `}`}
	}
	withX, plain := inProtobuf("M c = 1; message M { int32 x = 1; }"), inJSON(`{"type":"string"}`)
	object, choice := inJSON(`{"properties":{"x":{"type":"integer"}}}`), inJSON(`{"type":["string","integer"]}`)
	for name, c := range map[string]struct {
		first, second source
		// upgraded is the result in a table of the previous release, if it differs.
		value, want, upgraded string
	}{
		"empty record":  {inAvro(empty), inAvro(a), x, "c.x=1", `c={"x":1}`},
		"empty message": {inProtobuf("M c = 1; message M {}"), withX, x, "c.x=1", `c={"x":1}`},
		"empty object":  {inJSON(`{"type":"object","additionalProperties":false}`), object, x, "c.x=1", `c={"x":1}`},
		"cycle": {withX, inProtobuf("M c = 1; message M { int32 x = 1; R r = 2; }"),
			`{"c":{"x":1,"r":{}}}`, "c.r={} c.x=1", ""},
		"null":     {inAvro(`"null"`), inAvro(`["null","int"]`), `{"c":{"int":1}}`, "c=1", "!has the type string"},
		"rounded":  {inAvro(`"double"`), inAvro(`"long"`), `{"c":9007199254740993}`, "!cannot hold", ""},
		"whole":    {inAvro(`"int"`), inAvro(`"double"`), `{"c":2}`, "c=2", ""},
		"text":     {inAvro(`"string"`), inAvro(`"bytes"`), `{"c":"a"}`, "c=a", ""},
		"bytes":    {inAvro(`"string"`), inAvro(`"bytes"`), `{"c":"\u00ff"}`, "!not UTF-8", ""},
		"union":    {inAvro(a), inAvro(`["int",` + a + `]`), `{"c":{"A":{"x":1}}}`, "c.x=1", ""},
		"promoted": {inAvro(`["int","string"]`), inAvro(`"long"`), `{"c":1}`, "c.int=1 c.long=1", ""},
		"twins":    {inAvro(a), inAvro("[" + b + "," + a + "]"), `{"c":{"A":{"x":1}}}`, "c.x=1", "!either of the branches"},
		"emptied": {inAvro(a), inAvro(`["int",` + strings.Replace(a, "x", "y", 1) + `]`), `{"c":{"A":{"y":1}}}`,
			"c.y=1", ""},
		"name taken": {inProtobuf("int32 c = 1; int32 d = 2;"), inProtobuf("int32 d = 1;"),
			`{"d":1}`, "!holds Protobuf field 2", "d=1"},
		"root union":   {avro(a), avro(`["int",` + a + `]`), `{"A":{"x":1}}`, "x=1", ""},
		"root value":   {avro(`"int"`), avro(`["string","int"]`), `{"int":1}`, "value=1", ""},
		"root branch":  {avro(`["string","int"]`), avro(`"int"`), `1`, "int=1", ""},
		"renamed":      {inProtobuf("int32 c = 1;"), inProtobuf("int32 d = 1;"), `{"d":1}`, "c=1 d=1", "d=1"},
		"renumbered":   {value("int32 c = 1; int32 d = 2;"), value("int32 d = 1;"), `{"d":1}`, "d=1", ""},
		"choice":       {plain, choice, `{"c":"a"}`, "c=a", `c="a"`},
		"other choice": {plain, choice, `{"c":1}`, "!cannot hold the JSON value", "c=1"},
		"no choice":    {choice, plain, `{"c":"a"}`, `c="a"`, "c=a"},
		"undeclared":   {object, inJSON(`{"properties":{"y":{}}}`), x, `c._other={"x":1} c.x=1`, ""},
		"swapped": {inProtobuf("int32 c = 1; int32 d = 2;"), inProtobuf("int32 d = 1; int32 c = 2;"),
			`{"d":1}`, "!holds Protobuf field", "c=0 d=1"},
	} {
		t.Run(name, func(t *testing.T) {
			for annotated, want := range map[bool]string{true: c.want, false: cmp.Or(c.upgraded, c.want)} {
				tb := newTable(t)
				tb.write(c.first.parse(t), annotated)
				tb.expect(c.second, true, c.value, want)
			}
		})
	}
}

// Existing tables have these comments, so they never change.
func TestCommentsOfColumns(t *testing.T) {
	for want, s := range map[string]source{
		"Microseconds since midnight. Protobuf field 7 of R.": inProtobuf("repeated google.type.TimeOfDay c = 7;"),

		"Avro record A.": inAvro(`{"type":"record","name":"n.A","fields":[]}`),
		"Plain text.":    inJSON(`{"type":"string"}`),
		"JSON text.":     inJSON(`{"type":"object"}`),
	} {
		tb := newTable(t)
		tb.write(s.parse(t), true)
		if got, _ := tb.schema.FindFieldByName("c"); got.Doc != want {
			t.Errorf("got %q, want %q", got.Doc, want)
		}
	}
}

func TestCopiesInEarlierColumnsAreLimited(t *testing.T) {
	tb := newTable(t)
	named := func(i int) source {
		return source{schema.Protobuf, fmt.Sprintf("message R { optional string c%d = 1; }", i)}
	}
	for i := range 66 {
		tb.write(named(i).parse(t), true)
	}
	r := tb.write(named(0).parse(t), true, `{"c0":"`+strings.Repeat("x", 1<<20)+`"}`)[0]
	if !strings.Contains(r.err, "would grow") {
		t.Errorf("got the error %q", r.err)
	}
}

func TestAnEarlierColumnIsNeverNullSilently(t *testing.T) {
	renamed := func(typ string) source {
		return source{schema.Avro, `{"type":"record","name":"R","fields":[{"name":"d","aliases":["c"],"type":` + typ + `}]}`}
	}
	const reason = `the column "c" cannot hold the new type of its field, so it is null: the value is in another column`
	for _, c := range []struct {
		first, second source
		value, want   string
	}{
		{inAvro(`"int"`), renamed(`"double"`), `{"d":2}`, "c=2 d=2"},
		{inAvro(`"int"`), renamed(`"double"`), `{"d":2.5}`, reason + "d=2.5"},
		{inAvro(`"int"`), renamed(`["null","string"]`), `{"d":"x"}`, reason + "d=x"},
		{inAvro(`"int"`), renamed(`["null","string"]`), `{"d":null}`, ""},
		{inAvro(`"int"`), renamed(`{"type":"int","logicalType":"date"}`), `{"d":3000000}`, "!outside the years"},
		{inProtobuf("int32 c = 1;"), inProtobuf("string d = 1;"), `{"d":"x"}`, reason + "d=x"},
		{inJSON(`{"type":"integer"}`), source{schema.JSON, `{"properties":{"d":{}}}`}, `{"c":"x"}`,
			reason + `_other={"c":"x"}`},
	} {
		tb := newTable(t)
		tb.write(c.first.parse(t), true)
		tb.expect(c.second, true, c.value, c.want)
	}
}
