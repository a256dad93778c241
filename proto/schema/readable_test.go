package schema

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func logical(kind, name string) string {
	return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, kind, name)
}

func logicalFixed(size int, rest string) string {
	return fmt.Sprintf(`{"type":"fixed","name":"F","size":%d,"logicalType":%s}`, size, rest)
}

const someUUID = `"123e4567-e89b-12d3-a456-426614174000"`

var (
	fixedDecimal = logicalFixed(4, `"decimal","precision":9,"scale":2`)
	duration     = logicalFixed(12, `"duration"`)
	date         = logical("int", "date")
	millis       = logical("long", "timestamp-millis")
)

// Each input is stored as the value that standard has in Avro's JSON encoding, and is then shown as shown.
var readableValues = []struct{ schema, input, standard, shown string }{
	{decimal(9, 2), `"12.34"`, `"\u0004Ò"`, `"12.34"`},
	{decimal(9, 2), `1.234e1`, `"\u0004Ò"`, `"12.34"`},
	{decimal(9, 2), `"1.2800"`, `"\u0000\u0080"`, `"1.28"`},
	{decimal(9, 2), `-1.28`, `"\u0080"`, `"-1.28"`},
	{decimal(2, 2), `"-0"`, `"\u0000"`, `"0.00"`},
	{decimal(2, 2), `".05"`, `"\u0005"`, `"0.05"`},
	{decimal(20, 0), `18446744073709551616`, `"\u0001` + strings.Repeat(`\u0000`, 8) + `"`, `"18446744073709551616"`},
	{decimal(2, 0), `{"raw":"d"}`, `"d"`, `{"raw":"d"}`},
	{decimal(2, 0), `{"raw":""}`, `""`, `{"raw":""}`},
	{fixedDecimal, `"-0.02"`, `"ÿÿÿþ"`, `"-0.02"`},
	{logical("bytes", "big-decimal"), `"1.50"`, `"\u0004\u0000\u0096\u0004"`, `"1.50"`},
	{logical("bytes", "big-decimal"), `1e3`, `"\u0002\u0001\u0005"`, `"1E+3"`},
	{logical("bytes", "big-decimal"), `0e3`, `"\u0002\u0000\u0005"`, `"0E+3"`},
	{date, `"1969-12-31"`, `-1`, `"1969-12-31"`},
	{date, `19782`, `19782`, `"2024-02-29"`},
	{date, `2147483647`, `2147483647`, `{"raw":2147483647}`},
	{logical("int", "time-millis"), `"00:01"`, `60000`, `"00:01:00.000"`},
	{logical("int", "time-millis"), `{"raw":-1}`, `-1`, `{"raw":-1}`},
	{logical("long", "time-micros"), `"23:59:59.999999"`, `86399999999`, `"23:59:59.999999"`},
	{millis, `"1970-01-01 02:00:01.5+02:00"`, `1500`, `"1970-01-01T00:00:01.500Z"`},
	{millis, `"1969-12-31T23:59:59.999000Z"`, `-1`, `"1969-12-31T23:59:59.999Z"`},
	{logical("long", "timestamp-nanos"), `"1677-09-21T00:12:43.145224192Z"`, `-9223372036854775808`,
		`"1677-09-21T00:12:43.145224192Z"`},
	{logical("long", "local-timestamp-micros"), `"1970-01-01T00:00:01"`, `1000000`, `"1970-01-01T00:00:01.000000"`},
	{duration, `"P1Y1WT0.002S"`, `"\u000c\u0000\u0000\u0000\u0007\u0000\u0000\u0000\u0002\u0000\u0000\u0000"`,
		`"P12M7DT0.002S"`},
	{logical("string", "uuid"), someUUID, someUUID, someUUID},
	{logical("string", "uuid"), `{"raw":"x"}`, `"x"`, `{"raw":"x"}`},
	{logicalFixed(16, `"uuid"`), `"30313233-3435-3637-3839-4A4B4C4D4E4F"`, `"0123456789JKLMNO"`,
		`"30313233-3435-3637-3839-4a4b4c4d4e4f"`},
	{logical("string", "date"), `"x"`, `"x"`, `"x"`},
	{`["null",` + decimal(9, 2) + `]`, `"12.34"`, `{"bytes":"\u0004Ò"}`, `{"bytes":"12.34"}`},
	{`["float","double"]`, `16777217`, `{"double":16777217}`, `{"double":16777217}`},
	{`"float"`, `0.10000000149011612`, `0.1`, `0.1`},
	{`"double"`, `0.10000000000000001`, `0.1`, `0.1`},
	{`"string"`, `"\ud83d\ude00\\ud800"`, `"😀\\ud800"`, `"😀\\ud800"`},
	{withField(decimal(9, 2) + `,"default":"\u0001"`), `{}`, `{"a":"\u0001"}`, `{"a":"0.01"}`},
}

func TestReadableJSON(t *testing.T) {
	for _, c := range readableValues {
		s := mustParse(t, Avro, c.schema)
		for _, input := range []string{c.input, c.shown} {
			payload, err := s.FromReadableJSON([]byte(input), nil)
			standard, _ := s.ToJSON(payload, nil)
			shown, _ := s.ToReadableJSON(payload, nil)
			if err != nil || string(standard) != c.standard || string(shown) != c.shown {
				t.Errorf("%s as %s: got %s and %s, %v", input, c.schema, standard, shown, err)
			}
		}
	}
}

func TestReadableJSONRefusesAnotherValue(t *testing.T) {
	for _, c := range [][3]string{
		{decimal(4, 2), `"1.234"`, "2 digits after the point"},
		{decimal(4, 2), `100`, "2 digits before the point"},
		{decimal(4, 2), `"12,34"`, `such as "12.34"`},
		{decimal(4, 2), `"\u0004Ò"`, `such as "12.34"`},
		{decimal(1<<30, 1<<29), `0`, "1000 digits"},
		{fixedDecimal, `"1e7"`, "7 digits before the point"},
		{decimal(2, 3), `"0.001"`, "no valid precision"},
		{withField(`["null","bytes"],"logicalType":"decimal","precision":4`), `{"a":"12"}`, "no valid precision"},
		{`["null",` + decimal(4, 2) + `]`, `"1.234"`, "after the point"},
		{withField(decimal(18, 2) + `,"default":"12.34"`), `{}`, "stands for bytes"},
		{withField(`[` + decimal(18, 2) + `,"string"],"default":"0"`), `{}`, "stands for bytes"},
		{withField(`"float","default":16777217`), `{}`, "the nearest"},
		{date, `"2023-02-29"`, "2006-01-02"},
		{date, `"2024-01-01T10:00:00Z"`, "2006-01-02"},
		{date, `2147483648`, "out of range"},
		{date, `1.5`, "whole"},
		{logical("int", "time-millis"), `"24:00"`, "no such"},
		{logical("int", "time-millis"), `86400000`, "out of range"},
		{millis, `"2024-01-01T10:00:00"`, "needs a time zone"},
		{millis, `"2024-01-01T10:00:00.0001Z"`, "3 digits"},
		{millis, `"2016-12-31T23:59:60Z"`, "no such"},
		{logical("long", "timestamp-nanos"), `"2263-01-01T00:00Z"`, "out of range"},
		{logical("long", "timestamp-nanos"), `"2000-01-01T00:00:00.0000000001Z"`, "9 digits"},
		{logical("long", "local-timestamp-millis"), `"2024-01-01T10:00:00Z"`, "no time zone"},
		{duration, `"PT1200H"`, "out of range"},
		{duration, `"PT0.0001S"`, "3 digits"},
		{duration, `"twelve bytes"`, "P1M2D"},
		{logical("string", "uuid"), `"x"`, "123e4567"},
		{logicalFixed(16, `"uuid"`), `"0123456789abcdef"`, "123e4567"},
		{`"float"`, `16777217`, "the nearest is 1.6777216e+07"},
		{`"float"`, `1e-60`, "the nearest is 0"},
		{`"float"`, `1e39`, "not a value"},
		{`["long","double"]`, `9223372036854775809`, "the nearest"},
		{`"string"`, `"\ud800"`, "half of a character"},
	} {
		_, err := mustParse(t, Avro, c[0]).FromReadableJSON([]byte(c[1]), nil)
		wantError(t, err, ErrPayload, c[2])
	}
}

// Pub/Sub stores JSON as it is, so it must be what an Avro library reads.
func TestStandardJSONHasNoReadableForms(t *testing.T) {
	for text, input := range map[string]string{
		decimal(9, 2): `"12.34"`, fixedDecimal: `12.34`, date: `"2024-01-01"`, millis: `{"raw":1}`,
	} {
		_, err := mustParse(t, Avro, text).FromJSON([]byte(input), nil)
		wantError(t, err, ErrPayload, input)
	}
	if _, err := mustParse(t, Avro, `"float"`).FromJSON([]byte("3.141592653589793"), nil); err != nil {
		t.Error(err)
	}
}

// wantShownAgain checks that what is shown of a valid payload converts to a payload that is shown the same.
func wantShownAgain(t *testing.T, s *Schema, payload []byte) {
	wantStandardKept(t, s, payload)
	shown, err := s.ToReadableJSON(payload, nil)
	if wantNoPanic(t, err); err != nil {
		return
	}
	again, err := s.FromReadableJSON(shown, nil)
	if text, _ := s.ToReadableJSON(again, nil); err != nil || !bytes.Equal(text, shown) {
		t.Errorf("%q as %s is shown as %s, and then as %s: %v", payload, s.Text(), shown, text, err)
	}
}

func TestShownValuesAreAccepted(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, c := range readableValues {
		s := mustParse(t, Avro, c.schema)
		for range 3000 {
			payload := make([]byte, 1+random.IntN(16))
			for i := range payload {
				payload[i] = byte(random.Uint32())
			}
			if random.IntN(2) == 0 {
				payload[0] = byte(2 * (len(payload) - 1)) // the length of bytes
			}
			wantShownAgain(t, s, payload)
		}
	}
}

func FuzzReadableJSON(f *testing.F) {
	var schemas []*Schema
	for i, c := range readableValues {
		schemas = append(schemas, mustParse(f, Avro, c.schema))
		f.Add(uint8(i), []byte(c.input))
	}
	f.Fuzz(func(t *testing.T, i uint8, data []byte) {
		s := schemas[int(i)%len(schemas)]
		wantShownAgain(t, s, data)
		_, err := s.FromMixedJSON(data, nil)
		wantNoPanic(t, err)
		payload, err := s.FromReadableJSON(data, nil)
		if wantNoPanic(t, err); err == nil {
			wantShownAgain(t, s, payload)
		}
	})
}
