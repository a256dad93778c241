package keyid

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/tables/connectjson"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// of returns a function that makes keys of Kafka Connect's JsonConverter.
func of(kind, attributes string) func(payload string) string {
	return func(payload string) string {
		return `{"schema":{"type":"` + kind + `"` + attributes + `},"payload":` + payload + "}"
	}
}

func temporal(kind, name string) func(string) string {
	return of(kind, `,"name":"io.debezium.time.`+name+`"`)
}

func scaled(scale string) func(string) string {
	return of("bytes", `,"name":"`+typed.ConnectDecimal+`","parameters":{"scale":"`+scale+`"}`)
}

// spellings has one list for each key. TestStoredIDs depends on all of it.
func spellings() [][]string {
	zoned, clock := temporal("string", "ZonedTimestamp"), temporal("string", "ZonedTime")
	millis, nanos := temporal("int64", "Timestamp"), temporal("int64", "NanoTimestamp")
	date, text, double := temporal("int32", "Date"), of("string", ""), of("double", "")
	variable := of("struct", `,"name":"io.debezium.data.VariableScaleDecimal",`+
		`"fields":[{"field":"scale","type":"int32"},{"field":"value","type":"bytes"}]`)
	list := of("array", `,"items":{"type":"string"}`)
	entries := of("map", `,"keys":{"type":"string"},"values":{"type":"boolean"}`)
	open := of("map", `,"keys":{"type":"array","items":{"type":"int8"}},"values":{"type":"string"}`)
	reading := of("struct", `,"fields":[{"field":"n","type":"float"},`+
		`{"field":"at","type":"string","name":"io.debezium.time.ZonedTime"}]`)
	document := of("string", `,"name":"io.debezium.data.Json"`)
	long := strings.Repeat("x", 2000)
	return [][]string{
		{zoned(`"2024-01-01T10:00:00.12Z"`), zoned(`"2024-01-01T10:00:00.120Z"`), zoned(`"2024-01-01T12:00:00.12+02:00"`)},
		{zoned(`"2024-01-01T10:00:00.120000001Z"`)}, {zoned(`"2024-01-01T10:00:00.1200000001Z"`)},
		{zoned(`"infinity"`), zoned(`"+292278994-08-16T23:00:00Z"`)}, {zoned(`"9999-12-31T23:59:59.999999Z"`)},
		{zoned(`"-infinity"`)}, {zoned(`"soon"`)}, {zoned(`"later"`)},
		{clock(`"10:00:10Z"`), clock(`"10:00:10.000Z"`)}, {clock(`"10:00:10.01Z"`), clock(`"10:00:10.010Z"`)},
		{millis("-1"), nanos("-1000000"), temporal("string", "IsoTimestamp")(`"1969-12-31T23:59:59.999Z"`)},
		{nanos("1")}, {nanos("2")}, {nanos("9223372036825200001")},
		{millis("9223372036825200000"), nanos("9223372036854775807")},
		{date("1"), temporal("string", "IsoDate")(`"1970-01-02Z"`)}, {date("-2147472692"), date("-622191234")},
		{temporal("int32", "Time")("1500"), temporal("string", "IsoTime")(`"00:00:01.5Z"`)},
		{of("int8", "")("100"), of("int64", "")("100"), scaled("-2")(`"AQ=="`), scaled("2")("100")},
		{scaled("1")(`"Dw=="`), scaled("1")(`"AA8="`), scaled("2")("1.5"), variable(`{"scale":2,"value":"AJY="}`)},
		{scaled("2")(`"Dw=="`)}, {scaled("1")("-1.5")}, {scaled("0")("1e30"), scaled("3")("1e30")},
		{reading(`{"n":16777217,"at":"10:00:00Z"}`), reading(`{"at":"10:00:00.0Z","n":1.6777217E7}`)},
		{reading(`{"n":16777216,"at":"10:00:00Z"}`)},
		{document(`"[1, 2]"`), document(`"[1,2]"`)}, {document(`"[1,2]3"`)},
		{double("0"), double("-0.0")}, {double("0.5"), of("float", "")("5e-1")}, {double(`"NaN"`)},
		{text(`"é"`), text(`"\u00e9"`)}, {text(`"100"`)}, {text(`"` + long + `a"`)}, {text(`"` + long + `b"`)},
		{list(`["a","b"]`)}, {list(`["b","a"]`)}, {list(`["a\u0000\u0000\u0004b"]`)}, {list(`[""]`)}, {list(`[null]`)},
		{entries(`{"a":true,"b":false}`), entries(`{"b":false,"a":true}`)}, {entries(`{"a":false,"b":true}`)},
		{open(`[[[10],{"a":true,"b":null}]]`), open(`[ [[1e1], {"b":null,"a":true}] ]`)}, {of("bytes", "")(`"AA=="`)},
	}
}

func idOf(key string) ([]byte, error) {
	m, err := new(connectjson.Reader).Read([]byte(key))
	if err != nil {
		return nil, err
	}
	v, err := m.Decoder.Decode(m.Payload)
	if err != nil {
		return nil, err
	}
	return NewEncoder(m.Decoder.Name(), m.Decoder.Type(), PlainJSON).Identify(v, m.Payload).ID, nil
}

func TestOnlyEqualKeysHaveOneID(t *testing.T) {
	keys := map[string]string{}
	for _, same := range spellings() {
		want, _ := idOf(same[0])
		if other, taken := keys[string(want)]; taken {
			t.Errorf("%s and %s have one ID", other, same[0])
		}
		keys[string(want)] = same[0]
		for _, key := range same {
			if got, err := idOf(key); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s has the ID %x, and want %x: %v", key, got, want, err)
			}
		}
	}
}

// Tables store IDs. With other ones, new records would not replace the rows of an earlier release.
func TestStoredIDs(t *testing.T) {
	const want = "3e034a469755d34d"
	hash := sha256.New()
	for _, same := range spellings() {
		id, _ := idOf(same[0])
		hash.Write(id)
		t.Logf("%x %.150s", id, same[0])
	}
	if got := fmt.Sprintf("%.8x", hash.Sum(nil)); got != want {
		t.Errorf("the IDs have the hash %s, and want %s", got, want)
	}
}

func TestTheCensusNoticesSpellingsInPlainStrings(t *testing.T) {
	e := NewEncoder("shop.Key", &typed.Type{Kind: typed.String}, Binary)
	for texts, want := range map[[2]string]bool{
		{"2027-01-04T09:30:00Z", "2027-01-04T09:30:00.000Z"}: true,

		{"09:30:00.12Z", "09:30:00.120Z"}: true, {"09:30:00.123Z", "09:30:00.120Z"}: false,
		{"09:30:00.12Z", "09:30:00.123Z"}: false, {"Z", "1.0Z"}: false,
		{"[1, 2]", "[1,2]"}: true, {"[1, 2]", "[1]"}: false, {`["a, b"]`, "[1,2]"}: false, {"", "[,"}: false,
	} {
		var c Census
		for _, text := range texts {
			c.Note(e.Identify(typed.Value{Bytes: []byte(text)}, nil), "", "")
		}
		if c.MixedStrings() != want {
			t.Errorf("%q have the census %+v", texts, c)
		}
	}
}

func FuzzIDsKeepTheOrder(f *testing.F) {
	f.Add(int64(-257), int64(-256), "", "")
	f.Add(int64(256), int64(-1), "", "")
	f.Add(int64(0), int64(0), "a", "a\x00")
	f.Fuzz(func(t *testing.T, m, n int64, a, b string) {
		var first, second state
		first.appendInt(m)
		first.appendBytes([]byte(a))
		second.appendInt(n)
		second.appendBytes([]byte(b))
		if bytes.Compare(first.out, second.out) != cmp.Or(cmp.Compare(m, n), cmp.Compare(a, b)) {
			t.Errorf("got %x and %x", first.out, second.out)
		}
	})
}

func FuzzWhitespaceChangesNoID(f *testing.F) {
	for _, same := range spellings() {
		f.Add(same[0])
	}
	f.Fuzz(func(t *testing.T, key string) {
		var indented bytes.Buffer
		want, err := idOf(key)
		if err != nil || json.Indent(&indented, []byte(key), "", "") != nil {
			return
		}
		if got, err := idOf(indented.String()); err != nil || !bytes.Equal(got, want) || len(got) > bytesMax {
			t.Errorf("got %x, want %x: %v", got, want, err)
		}
	})
}
