package schema

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
	"github.com/flotilla-log/flotilla/proto/schema/internal/typedtest"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// decoders holds both decoders of a schema.
type decoders struct {
	schema       *Schema
	binary, text typed.Decoder
}

func decodersOf(t testing.TB, s *Schema, indexes ...int) decoders {
	t.Helper()
	own, err := s.Decoder(indexes)
	if err != nil {
		t.Fatal(err)
	}
	text, err := s.JSONDecoder(indexes)
	if err != nil {
		t.Fatal(err)
	}
	if err := typedtest.CheckType(own.Type(), format.MaxTypeDepth); err != nil {
		t.Fatalf("%s: %v", s.Text(), err)
	}
	return decoders{s, own, text}
}

// shown decodes a payload, checks the rules for any result, and returns the value as text.
func shown(t *testing.T, d typed.Decoder, payload []byte) (string, error) {
	t.Helper()
	before := bytes.Clone(payload)
	v, err := d.Decode(payload)
	wantNoPanic(t, err)
	if !bytes.Equal(payload, before) {
		t.Fatalf("decoding changed %q", before)
	}
	if err != nil {
		wantError(t, err, ErrPayload, "")
		return "", err
	}
	if err := typedtest.Check(d.Type(), v); err != nil {
		t.Fatalf("%q: %v", payload, err)
	}
	return typedtest.Show(d.Type(), v), nil
}

func wantDecoded(t *testing.T, d typed.Decoder, columns, input, result string) {
	t.Helper()
	if got := typedtest.Describe(d.Type()); got != columns {
		t.Errorf("got the type %s, want %s", got, columns)
	}
	for range 2 { // the second time reuses the buffers
		got, err := shown(t, d, []byte(input))
		if text, refused := strings.CutPrefix(result, "!"); refused {
			wantError(t, err, ErrPayload, text)
		} else if got != result {
			t.Errorf("%q as %s: got %s, %v, want %s", input, columns, got, err, result)
		}
	}
}

func TestDecoders(t *testing.T) {
	for _, c := range textCases {
		d := decodersOf(t, mustParse(t, c.typ, c.schema))
		wantDecoded(t, d.text, c.columns, c.input, c.result)
		wantDecoded(t, d.text, c.columns, "\uFEFF"+c.input, c.result)
		if payload, err := d.schema.FromMixedJSON([]byte(c.input), nil); err == nil {
			wantDecoded(t, d.binary, c.columns, string(payload), c.result)
		}
	}
	for _, c := range binaryCases {
		d := decodersOf(t, mustParse(t, c.typ, c.schema))
		if err := d.schema.Validate([]byte(c.input), nil); err != nil {
			t.Errorf("%q: %v", c.input, err)
		}
		wantDecoded(t, d.binary, c.columns, c.input, c.result)
	}
}

func TestJSONDecoderReadsQuotedDecimals(t *testing.T) {
	for _, c := range []struct{ schema, columns, input, result string }{
		{decimal(9, 2), "decimal(9,2)", `"12.34"`, "1234"},
		{decimal(9, 2), "decimal(9,2)", `"\u0004Ò"`, "1234"},
		{`["null",` + decimal(9, 2) + `]`, "decimal(9,2)", `"12"`, "1200"},
		{`["null",` + fixedDecimal + `]`, "decimal(9,2)", `"-12.5"`, "-1250"},
		{decimal(9, 2), "decimal(9,2)", `"12,34"`, "!write a number such as"},
		{decimal(9, 2), "decimal(9,2)", `"1.234"`, "!digits after the point"},
		{duration, "{months:long days:long milliseconds:long}", `"P1D"`, "{0 1 0}"},
	} {
		wantDecoded(t, decodersOf(t, mustParse(t, Avro, c.schema)).text, c.columns, c.input, c.result)
	}
}

func TestDecoderSelectsMessage(t *testing.T) {
	s := mustParse(t, Protobuf, proto3("int32 a = 1;")+"message N { message Inner { string b = 1; } }")
	d := decodersOf(t, s, 1, 0)
	wantDecoded(t, d.binary, "{b:string}", "\x0a\x01x", "{'x'}")
	wantDecoded(t, d.text, "{b:string}", `{"b":"x"}`, "{'x'}")
	_, err := s.JSONDecoder([]int{2})
	wantError(t, err, ErrPayload, "no message at index 2")
}

func TestDecoderFollowsReferences(t *testing.T) {
	other := `{"$id":"https://example.com/renamed","definitions":{"d":` + closed(`"z":`+dateString+`,"a":`+num) + `}}`
	s := mustParse(t, JSON, `{"$ref":"other.json#/definitions/d"}`, Reference{"other.json", other})
	wantDecoded(t, decodersOf(t, s).binary, "{z:date a:double}", `{"z":"1970-01-02"}`, "{1 null}")

	// Only the built-in file defines the well-known type.
	s = mustParse(t, Protobuf, `syntax = "proto3"; import "t.proto"; message M { google.protobuf.Timestamp t = 1; }`,
		Reference{"t.proto", `syntax = "proto3"; package google.protobuf; message Timestamp { string s = 1; }`})
	wantDecoded(t, decodersOf(t, s).binary, "{t:{s:string}}", "\x0a\x03\x0a\x01x", "{{'x'}}")
}

// layered returns a schema of each format with the types T0 to Tn. The fields a, b and so on of each have the types
// that uses returns, and a type without such fields has the integer a.
func layered(n int, uses func(i int) []int) map[Type]string {
	var references, messages, definitions []string
	for i := range n + 1 {
		var avroFields, protoFields, jsonFields []string
		add := func(avroType, protoType, jsonType string) {
			name := string(rune('a' + len(avroFields)))
			avroFields = append(avroFields, fmt.Sprintf(`{"name":%q,"type":%s}`, name, avroType))
			protoFields = append(protoFields, fmt.Sprintf("%s %s = %d;", protoType, name, len(avroFields)))
			jsonFields = append(jsonFields, fmt.Sprintf(`%q:%s`, name, jsonType))
		}
		for _, j := range uses(i) {
			add(fmt.Sprintf(`["null","T%d"],"default":null`, j), fmt.Sprint("T", j),
				fmt.Sprintf(`{"$ref":"#/definitions/T%d"}`, j))
		}
		if avroFields == nil {
			add(`"long"`, "int64", integer)
		}
		references = append(references,
			fmt.Sprintf(`{"type":"record","name":"T%d","fields":[%s]}`, i, strings.Join(avroFields, ",")))
		messages = append(messages, fmt.Sprintf("message T%d { %s }", i, strings.Join(protoFields, " ")))
		definitions = append(definitions, fmt.Sprintf(`"T%d":%s`, i, closed(strings.Join(jsonFields, ","))))
	}
	return map[Type]string{
		Avro:     "[" + strings.Join(references, ",") + "]",
		Protobuf: `syntax = "proto3";` + strings.Join(messages, "\n"),
		JSON:     `{"$ref":"#/definitions/T0","definitions":{` + strings.Join(definitions, ",") + `}}`,
	}
}

func parseLayered(t *testing.T, typ Type, text string) *Schema {
	if typ == Avro {
		return mustParse(t, Avro, `"T0"`, Reference{"types", text})
	}
	return mustParse(t, typ, text)
}

// following lets each type before Tn use the next one several times.
func following(n, times int) func(int) []int {
	return func(i int) []int {
		if i == n {
			return nil
		}
		return slices.Repeat([]int{i + 1}, times)
	}
}

func TestDeepTypesEndInText(t *testing.T) {
	for typ, text := range layered(39, following(39, 1)) {
		structs := format.MaxTypeDepth - 1
		if typ == Protobuf {
			structs--
		}
		d := decodersOf(t, parseLayered(t, typ, text)).text
		rest := `'{}'`
		if typ == Avro {
			rest = `'{"a":null}'`
		}
		wantDecoded(t, d, nest("{a:", "string", "}", structs), nest(`{"a":`, "{}", "}", structs),
			nest("{", rest, "}", structs))
	}
}

func TestWideTypesAreRefused(t *testing.T) {
	for typ, text := range layered(30, following(30, 2)) {
		_, err := parseLayered(t, typ, text).Decoder(nil)
		wantError(t, err, ErrPayload, "more than 10000 columns")
	}
	for typ, text := range layered(11, following(11, 2)) { // 6,143 types
		decodersOf(t, parseLayered(t, typ, text))
	}
}

func TestMutualRecursionStaysNarrow(t *testing.T) {
	for typ, text := range layered(11, func(int) []int { return []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11} }) {
		got := typedtest.Describe(decodersOf(t, parseLayered(t, typ, text)).binary.Type())
		if strings.Count(got, ":string") != 12 || strings.Count(got, "{") != 1 {
			t.Errorf("%s: got %s", typ, got)
		}
	}
}

func TestSmallPayloadsTakeLittleMemory(t *testing.T) {
	count := func(n int64) string { return string(binary.AppendVarint(nil, n)) }
	longName := strings.Repeat("n", 1000)
	var fields []string
	for i := range 1000 {
		fields = append(fields, fmt.Sprintf("int32 f%d = %d;", i, i+1))
	}
	for _, c := range []struct {
		typ             Type
		schema, payload string
	}{
		{Avro, avroArray(`"null"`), count(1e9) + "\x00"},
		{Avro, avroArray(`"null"`), strings.Repeat(count(10_000), 100) + "\x00"},
		{Avro, avroArray(record(``)), count(1e9) + "\x00"},
		{Avro, avroArray(avroArray(`"null"`)), count(100) + strings.Repeat(count(50_000)+"\x00", 100) + "\x00"},
		{Avro, `{"type":"map","values":"null"}`, count(1<<31 - 1)},
		{Avro, avroArray(enum(`["` + strings.Repeat(longName, 100) + `"]`)), count(100) + strings.Repeat("\x00", 101)},
		{Avro, record(`{"name":"r","type":["null","R"]},{"name":"a","type":` +
			avroArray(`{"type":"record","name":"S","fields":[{"name":"`+longName+`","type":"null"}]}`) + `}`),
			"\x02\x00" + count(40_000) + "\x00\x00"},
		{Protobuf, proto3("repeated N n = 1; message N {" + strings.Join(fields, " ") + "}"),
			strings.Repeat("\x0a\x00", 1000)},
	} {
		d := decodersOf(t, mustParse(t, c.typ, c.schema)).binary
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := d.Decode([]byte(c.payload))
		runtime.ReadMemStats(&after)
		wantError(t, err, ErrPayload, "too complex")
		if used := after.TotalAlloc - before.TotalAlloc; used > 24<<20 {
			t.Errorf("%.80s took %d bytes", c.schema, used)
		}
	}
}

// unfit matches the errors of Decode for payloads that Validate accepts.
var unfit = regexp.MustCompile(`too complex|` +
	`(time|timestamp)-m\w+ -?\d+ is out of range|malformed or has too many digits|` + // Avro
	`not valid UTF-8|a timestamp of|proto:|` + // Protobuf
	`is not (an integer of|a date|within the range|of the type that)|half of a character`) // JSON

// check compares the decoders with Validate, and with each other by way of ToJSON.
func (d decoders) check(t *testing.T, data []byte) {
	t.Helper()
	_, _ = shown(t, d.text, data)
	got, err := shown(t, d.binary, data)
	invalid := d.schema.Validate(data, nil)
	if err == nil && invalid != nil || err != nil && invalid == nil && !unfit.MatchString(err.Error()) {
		t.Fatalf("%q as %s: Decode returns %v, and Validate %v", data, d.schema.Text(), err, invalid)
	}
	if err != nil {
		return
	}
	text, err := d.schema.ToJSON(data, nil)
	if err != nil {
		return
	}
	if _, err := d.schema.FromMixedJSON(text, nil); err != nil {
		return // The bytes of a decimal may look like a number.
	}
	if again, err := shown(t, d.text, text); err == nil && again != got {
		t.Fatalf("%q as %s: got %s, and %s from %s", data, d.schema.Text(), got, again, text)
	}
}

// decoderSeeds returns the decoders and a payload for each case.
func decoderSeeds(t testing.TB) (all []decoders, payloads [][]byte) {
	for _, c := range slices.Concat(textCases, binaryCases) {
		s := mustParse(t, c.typ, c.schema)
		payload, err := s.FromMixedJSON([]byte(c.input), nil)
		if errors.Is(err, ErrPayload) {
			payload = []byte(c.input)
		}
		all, payloads = append(all, decodersOf(t, s)), append(payloads, payload)
	}
	return all, payloads
}

func TestDecodersOnChangedPayloads(t *testing.T) {
	const seed = 1
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	all, payloads := decoderSeeds(t)
	for i, d := range all {
		for range 150 {
			data := bytes.Clone(payloads[i])
			for range 1 + random.IntN(2) {
				at := random.IntN(len(data) + 1)
				end := min(len(data), at+random.IntN(2))
				inserted := [][]byte{nil, {byte(random.IntN(256))}, {byte(random.IntN(20))}, payloads[i]}
				data = slices.Concat(data[:at], inserted[random.IntN(len(inserted))], data[end:])
			}
			d.check(t, data)
		}
	}
}

func FuzzDecoders(f *testing.F) {
	all, payloads := decoderSeeds(f)
	for i, payload := range payloads {
		f.Add(uint8(i), payload)
	}
	f.Fuzz(func(t *testing.T, i uint8, data []byte) { all[int(i)%len(all)].check(t, data) })
}

func FuzzDecoderTypes(f *testing.F) {
	for _, c := range textCases {
		f.Add(string(c.typ), c.schema, []byte(c.input))
	}
	f.Fuzz(func(t *testing.T, typ, text string, data []byte) {
		s, err := Parse(Type(typ), text, nil)
		if err != nil {
			return
		}
		if _, err := s.Decoder(nil); err != nil {
			wantNoPanic(t, err)
			return
		}
		d := decodersOf(t, s)
		_, _ = shown(t, d.binary, data)
		_, _ = shown(t, d.text, data)
	})
}

// typicalAvro returns a decoder and a record of about 1 KiB with 42 fields.
func typicalAvro(t testing.TB) (typed.Decoder, []byte) {
	var fields, values []string
	for range 3 {
		for _, pair := range [][2]string{
			{`"long"`, "1234567890"}, {`"int"`, "42"}, {`"double"`, "1.5"}, {`"boolean"`, "true"},
			{`"string"`, `"` + strings.Repeat("x", 150) + `"`}, {`"string"`, `"` + strings.Repeat("é", 20) + `"`},
			{`["null","string"]`, `"` + strings.Repeat("y", 40) + `"`}, {`["null","int"]`, "null"},
			{`["int","string"]`, "1"}, {millis, "1790000000000"}, {decimal(18, 2), "1234.56"},
			{longs, "[1,20,300,4000]"}, {longMap, `{"first":1,"second":2}`},
		} {
			values = append(values, fmt.Sprintf(`"f%d":%s`, len(fields), pair[1]))
			fields = append(fields, fmt.Sprintf(`{"name":"f%d","type":%s}`, len(fields), pair[0]))
		}
	}
	fields = append(fields, `{"name":"id","type":`+logicalFixed(16, `"uuid"`)+`}`,
		`{"name":"e","type":`+enum(`["A"]`)+`}`, `{"name":"note","type":"string"}`)
	values = append(values, `"id":`+someUUID, `"e":"A"`, `"note":"`+strings.Repeat("z", 150)+`"`)
	s := mustParse(t, Avro, record(strings.Join(fields, ",")))
	payload, err := s.FromMixedJSON([]byte("{"+strings.Join(values, ",")+"}"), nil)
	if err != nil {
		t.Fatal(err)
	}
	return decodersOf(t, s).binary, payload
}

func TestAvroDecoderReusesItsBuffers(t *testing.T) {
	d, payload := typicalAvro(t)
	decode := func() {
		if _, err := d.Decode(payload); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 {
		decode()
	}
	if n := testing.AllocsPerRun(100, decode); n > 0 {
		t.Errorf("%v allocations for each record", n)
	}
}

func BenchmarkAvroDecoder(b *testing.B) {
	d, payload := typicalAvro(b)
	b.SetBytes(int64(len(payload)))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := d.Decode(payload); err != nil {
			b.Fatal(err)
		}
	}
}
