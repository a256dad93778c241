package evolution

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/proto/schema"
)

const debezium, connect = "io.debezium.time.", "org.apache.kafka.connect.data."

// source is the text of a schema.
type source struct {
	format schema.Type
	text   string
}

func (s source) parse(t testing.TB) *schema.Schema {
	t.Helper()
	parsed, err := schema.Parse(s.format, s.text, nil)
	check(t, err)
	return parsed
}

// inAvro, inJSON and inProtobuf return a schema with the field c.
func inAvro(typ string) source {
	return source{schema.Avro, `{"type":"record","name":"R","fields":[{"name":"c","type":` + typ + `}]}`}
}

func inJSON(typ string) source {
	return source{schema.JSON, `{"type":"object","properties":{"c":{"oneOf":[{"type":"null"},` + typ + `]}}}`}
}

func inProtobuf(body string) source {
	return source{schema.Protobuf, `syntax = "proto3"; import "confluent/meta.proto"; import "google/type/date.proto";
		import "confluent/type/decimal.proto"; import "google/type/timeofday.proto"; message R {` + body + `}`}
}

// outcome returns the error of a row, or its values as "column=value".
func (tb *table) outcome(r row) string {
	var parts []string
	for _, c := range tb.cells(r, false) {
		parts = append(parts, c.column+"="+c.text)
	}
	return r.err + strings.Join(parts, " ")
}

// expect takes a want that begins with "!" for a part of an error.
func (tb *table) expect(s source, annotated bool, value, want string) {
	tb.t.Helper()
	r := tb.write(s.parse(tb.t), annotated, value)[0]
	reason, fails := strings.CutPrefix(want, "!")
	if got := tb.outcome(r); fails && !strings.Contains(r.err, reason) || !fails && got != want {
		tb.t.Errorf("%s of %s:\n got %s\nwant %s", value, s.text, got, want)
	}
}

// expectColumn checks a new table, and that a table of the previous release goes on as it did.
func expectColumn(t *testing.T, s source, value, column, want string) {
	t.Helper()
	tb := newTable(t)
	value = `{"c":` + value + `}`
	if want[0] != '!' {
		want = "c=" + want
	}
	tb.expect(s, true, value, want)
	if got, _ := tb.schema.FindTypeByName("c"); got.String() != column {
		t.Errorf("%s has the column %s, want %s", s.text, got, column)
	}
	tb = newTable(t)
	before := tb.write(s.parse(t), false, value)[0]
	old := tb.schema
	after := tb.write(s.parse(t), true, value)[0]
	if tb.schema != old || before.err == "" && !reflect.DeepEqual(before, after) {
		t.Errorf("%s of %s was %s, and is now %s", value, s.text, tb.outcome(before), tb.outcome(after))
	}
}

func TestConnectDatesAndTimes(t *testing.T) {
	const last, first = "9999-12-31T23:59:59.999999", "0001-01-01T00:00:00"
	logicalTypes := map[string]string{connect + "Date": "date", connect + "Time": "time-millis",
		connect + "Timestamp": "timestamp-millis"}
	jsonTypes := map[string]string{"int": `"integer","connect.type":"int32"`, "long": `"integer","connect.type":"int64"`,
		"string": `"string"`}
	for _, c := range []struct{ name, base, value, column, want string }{
		{connect + "Date", "int", "-1", "date", "1969-12-31"},
		{connect + "Time", "int", "1500", "long", "1500000"},
		{connect + "Timestamp", "long", "1500", "timestamptz", "1970-01-01T00:00:01.5"},
		{connect + "Timestamp", "long", "9223372036825200000", "timestamptz", last},
		{debezium + "Date", "int", "365", "date", "1971-01-01"},
		{debezium + "Date", "int", "-2147472692", "date", "9999-12-31"},
		{debezium + "Date", "int", "-625821272", "date", "0001-01-01"},
		{debezium + "Date", "int", "3000000", "date", "!outside the years"},
		{debezium + "Time", "int", "1500", "long", "1500000"},
		{debezium + "MicroTime", "long", "86400000000", "long", "86400000000"},
		{debezium + "NanoTime", "long", "1999", "long", "1"},
		{debezium + "Timestamp", "long", "-1", "timestamp", "1969-12-31T23:59:59.999"},
		{debezium + "Timestamp", "long", "-9223372036832400", "timestamp", first},
		{debezium + "MicroTimestamp", "long", "1529507596945104", "timestamp", "2018-06-20T15:13:16.945104"},
		{debezium + "MicroTimestamp", "long", "9223372036825200000", "timestamp", last},
		{debezium + "MicroTimestamp", "long", "-9223372036832400000", "timestamp", first},
		{debezium + "MicroTimestamp", "long", "300000000000000000", "timestamp", "!outside the years"},
		{debezium + "NanoTimestamp", "long", "-1", "timestamp", "1969-12-31T23:59:59.999999"},
		{debezium + "NanoTimestamp", "long", "9223372036854775807", "timestamp", last},
		{debezium + "ZonedTimestamp", "string", `"2026-03-01T12:00:00.25+02:00"`, "timestamptz", "2026-03-01T10:00:00.25"},
		{debezium + "ZonedTimestamp", "string", `"infinity"`, "timestamptz", last},
		{debezium + "ZonedTimestamp", "string", `"-infinity"`, "timestamptz", first},
		{debezium + "ZonedTimestamp", "string", `"soon"`, "timestamptz", "!which is not a timestamptz"},
		{debezium + "IsoDate", "string", `"1960-03-01Z"`, "date", "1960-03-01"},
		{debezium + "IsoTime", "string", `"00:01:00.5Z"`, "long", "60500000"},
		{debezium + "IsoTimestamp", "string", `"2026-03-01T12:00:00Z"`, "timestamp", "2026-03-01T12:00:00"},
		{debezium + "ZonedTime", "string", `"12:00:00Z"`, "string", "12:00:00Z"},
		{debezium + "MicroDuration", "long", "5", "long", "5"},
		{debezium + "Date", "string", `"x"`, "string", "x"},
	} {
		avro := fmt.Sprintf(`{"type":%q,"connect.name":%q,"logicalType":%q}`, c.base, c.name, logicalTypes[c.name])
		expectColumn(t, inAvro(avro), c.value, c.column, c.want)
		expectColumn(t, inAvro(`["null",`+avro+`]`), fmt.Sprintf(`{%q:%s}`, c.base, c.value), c.column, c.want)
		expectColumn(t, inAvro(`{"type":"array","items":`+avro+`}`), "["+c.value+"]", "list<"+c.column+">", c.want)
		expectColumn(t, inJSON(fmt.Sprintf(`{"type":%s,"title":%q}`, jsonTypes[c.base], c.name)), c.value, c.column, c.want)
	}
	date, clock := inProtobuf("google.type.Date c = 1;"), inProtobuf("google.type.TimeOfDay c = 1;")
	expectColumn(t, date, `{"year":1960,"month":2,"day":29}`, "date", "1960-02-29")
	expectColumn(t, date, `{"year":1961,"month":2,"day":29}`, "date", "!which is not a date")
	expectColumn(t, date, `{"month":2,"day":1}`, "date", "!which is not a date")
	expectColumn(t, clock, `{"hours":1,"nanos":2000}`, "long", "3600000002")
	expectColumn(t, clock, `{"minutes":60}`, "long", "!which is not a time")
	for _, text := range []string{"T12:00:00", " 12:00:00.000", "T12:00", "t12:00:00z", "T13:00:00+0100"} {
		expectColumn(t, dateTime, `"2026-03-01`+text+`"`, "timestamptz", "2026-03-01T12:00:00")
	}
}

var dateTime = inJSON(`{"type":"string","format":"date-time"}`)

func jsonDecimal(parameters string) source {
	return inJSON(`{"type":"number","title":"` + connect + `Decimal","connect.type":"bytes",
		"connect.parameters":{` + parameters + `}}`)
}

func TestConnectDecimals(t *testing.T) {
	avro := func(precision, scale int, parameter string) source {
		return inAvro(fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d,
			"connect.name":"%sDecimal","connect.parameters":{"scale":"%[2]d"%[4]s}}`, precision, scale, connect, parameter))
	}
	const five, minus200 = `,"connect.decimal.precision":"5"`, `"\u00ff8"`
	expectColumn(t, avro(5, 2, five), minus200, "decimal(5, 2)", "-2.00")
	expectColumn(t, avro(64, 2, ""), minus200, "decimal(38, 2)", "-2.00")
	expectColumn(t, avro(50, 2, `,"connect.decimal.precision":"50"`), minus200, "string", "-2.00")
	expectColumn(t, avro(5, -2, five), minus200, "decimal(7, 0)", "-20000")
	expectColumn(t, avro(5, 7, five), minus200, "decimal(7, 7)", "-0.0000200")

	sized, unsized := jsonDecimal(`"scale":"2"`+five), jsonDecimal(`"scale":"2"`)
	expectColumn(t, sized, `"/zg="`, "decimal(5, 2)", "-2.00")
	expectColumn(t, sized, `1.5E+2`, "decimal(5, 2)", "150.00")
	expectColumn(t, sized, `1000`, "decimal(5, 2)", "!cannot hold 1000")
	expectColumn(t, sized, `0.001`, "decimal(5, 2)", "!cannot hold 0.001")
	expectColumn(t, sized, `"?"`, "decimal(5, 2)", "!"+schema.ErrPayload.Error())
	expectColumn(t, unsized, `12345678901234567890123.45`, "decimal(38, 2)", "12345678901234567890123.45")
	expectColumn(t, inJSON(`{"type":"string","connect.type":"bytes"}`), `"YWI="`, "binary", "ab")
	asBytes := source{schema.JSON, strings.Replace(unsized.text, `"number"`, `"string"`, 1)}
	expectColumn(t, asBytes, `"1234"`, "decimal(38, 2)", "-26588.24")

	declared := inProtobuf(`confluent.type.Decimal c = 1 [(confluent.field_meta) = {
		params: [{key: "precision", value: "5"}, {key: "scale", value: "2"}]}];`)
	expectColumn(t, declared, `{"value":"/zg=","precision":3,"scale":2}`, "decimal(5, 2)", "-2.00")
	expectColumn(t, declared, `{"value":"/zg=","scale":1}`, "decimal(5, 2)", "-20.00")
	expectColumn(t, declared, `{"value":"AQ==","scale":2000000000}`, "decimal(5, 2)", "!malformed")

	const variable = `"io.debezium.data.VariableScaleDecimal"`
	expectColumn(t, inAvro(`{"type":"record","name":`+variable+`,"connect.name":`+variable+`,
		"fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}`),
		`{"scale":4,"value":`+minus200+`}`, "string", "-0.0200")
	for _, s := range []source{
		inProtobuf("confluent.type.Decimal c = 1;"),
		inProtobuf("VariableScaleDecimal c = 1; message VariableScaleDecimal { int32 scale = 1; bytes value = 2; }"),
		inJSON(`{"type":"object","title":` + variable + `,
			"properties":{"value":{"type":"string","connect.type":"bytes"},"scale":{"type":"integer"}}}`),
	} {
		expectColumn(t, s, `{"scale":4,"value":"/zg="}`, "string", "-0.0200")
	}
}

// FuzzJSONValues sends any value to columns of every type. Reading the file checks the reason of an error row.
func FuzzJSONValues(f *testing.F) {
	for _, seed := range []string{`"/zg="`, `1e-7`, `"2026-03-01 12:00"`, `"-infinity"`, `{"a":[1,null],"b":{"k":true}}`} {
		f.Add(seed)
	}
	nested := inJSON(`{"type":"object","properties":{"a":{"items":{"type":"integer"}},
		"b":{"additionalProperties":{"type":"boolean"}}}}`)
	open := source{schema.JSON, `{"properties":{"c":{}}}`}.parse(f)
	schemas := []*schema.Schema{jsonDecimal(`"scale":"2"`).parse(f), dateTime.parse(f), nested.parse(f)}
	f.Fuzz(func(t *testing.T, value string) {
		for _, s := range schemas {
			tb := newTable(t)
			tb.write(s, true, `{"c":`+value+`}`)
			tb.write(open, true, `{"c":`+value+`}`)
		}
	})
}
