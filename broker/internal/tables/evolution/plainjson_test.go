package evolution

import (
	"testing"

	"github.com/flotilla-log/flotilla/proto/schema"
)

// The values are those of JsonConverter with schemas.enable=false.
func TestPlainJSONOfConnect(t *testing.T) {
	const (
		decimal   = `"logicalType":"decimal","precision":8,"scale":2`
		named     = `,"connect.name":"` + connect + `Decimal","connect.parameters":{"scale":"2"}`
		ambiguous = "!may be a number or base64"
	)
	declared := inAvro(`["null",{"type":"bytes",` + decimal + named + `}]`)
	byHand := inAvro(`{"type":"bytes",` + decimal + `}`)
	variable := inAvro(`{"type":"record","name":"V","connect.name":"io.debezium.data.VariableScaleDecimal",
		"fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}`)
	quoted := inJSON(`{"type":"string","title":"` + connect + `Decimal","connect.parameters":{"scale":"2"}}`)
	for _, c := range []struct {
		source
		value, want string
	}{
		{declared, `"1234"`, "c=-26588.24"},
		{declared, `"AfQ="`, "c=5.00"},
		{declared, `1234`, "c=1234.00"},
		{declared, `{"bytes":"\u00ff8"}`, "c=-2.00"},
		{declared, `"f////w=="`, "!too many digits"},
		{byHand, `"AfQ="`, "c=5.00"},
		{byHand, `"12.34"`, "c=12.34"},
		{byHand, `"1234"`, ambiguous},
		{inAvro(`{"type":"bytes"` + named + `}`), `"AfQ="`, "c=5.00"},
		{inAvro(`{"type":"fixed","name":"F","size":4,` + decimal + `}`), `"/zg="`, "c=-2.00"},
		{inAvro(`{"type":"bytes","logicalType":"big-decimal"}`), `"1234"`, "!no scale"},
		{variable, `{"scale":1,"value":"Dw=="}`, "c=1.5"},
		{inAvro(`{"type":"array","items":["null","bytes"]}`), `["YWI=",null]`, "c=ab"},
		{inAvro(`"bytes"`), `"-_8="`, "!not base64"},
		{inAvro(`{"type":"fixed","name":"F","size":4}`), `"YWI="`, "!not a value of this fixed"},
		{inAvro(`["null",{"type":"map","values":"string"}]`), `{"null":"x"}`, "c=x"},
		{inAvro(`["null","double"]`), `"NaN"`, "c=NaN"},

		{quoted, `"1234"`, "!malformed"},
		{quoted, `"AfQ="`, "c=5.00"},
		{quoted, `"12.34"`, "c=12.34"},
		{jsonDecimal(`"scale":"2"`), `"1234"`, "c=-26588.24"},

		{inProtobuf("double c = 1;"), `"1234"`, ambiguous},
		{inProtobuf("repeated int64 c = 1;"), `["1234"]`, ambiguous},
		{inProtobuf("double c = 1;"), `"Infinity"`, "c=+Inf"},
		{inProtobuf("bytes c = 1;"), `"YWI="`, "c=ab"},
		{inProtobuf("int32 c = 1; int32 added = 2;"), `0`, "c=0"},
		{inProtobuf("M c = 1; message M { int32 a_b = 1; bool d = 2; }"), `{"aB":null,"d":false}`, "c.d=false"},
		{inProtobuf(`int32 d = 1 [json_name = "c"];`), `1`, "d=1"},
	} {
		tb := newTable(t)
		tb.plainJSON = true
		tb.expect(c.source, true, `{"c":`+c.value+`}`, c.want)
	}
}

// FuzzPlainJSONOfConnect relies on the check of each error row's reason.
func FuzzPlainJSONOfConnect(f *testing.F) {
	for _, seed := range []string{`"/zg="`, `"1234"`, `[{"d":null}]`} {
		f.Add(seed)
	}
	avro := inAvro(`[{"type":"fixed","name":"F","size":4,"logicalType":"decimal","precision":8},"bytes"]`).parse(f)
	protobuf := inProtobuf("repeated M c = 1; message M { double d = 1; R r = 2; }").parse(f)
	f.Fuzz(func(t *testing.T, value string) {
		for _, s := range []*schema.Schema{avro, protobuf} {
			tb := newTable(t)
			tb.plainJSON = true
			tb.write(s, true, `{"c":`+value+`}`)
		}
	})
}
