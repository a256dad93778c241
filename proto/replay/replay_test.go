package replay

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

func FuzzRoundTrip(f *testing.F) {
	f.Add("k", "<v>\n\u2028\x00", int64(1700000000123))
	f.Add("\xff", "\xed\xa0\x80", int64(-1))
	f.Add("", "", int64(0))
	f.Add("null", "\ufffd", int64(1700000000123456789))
	f.Fuzz(func(t *testing.T, a, b string, ms int64) {
		headers := []record.HeaderField{{Key: a, Value: []byte(b)}, {Key: b}, {Key: a, Value: []byte{}}}
		for _, want := range []record.Record{
			{Timestamp: ms, Key: []byte(a)}, {Timestamp: ms, Value: []byte(b), Headers: headers},
		} {
			line := AppendJSON(nil, "t", 3, want)
			got, partition, err := ParseJSON(line, 7)
			if err != nil || partition != 3 || !reflect.DeepEqual(got, want) {
				t.Errorf("%s gives %#v in partition %d, %v; want %#v", line, got, partition, err, want)
			}
		}
	})
}

func FuzzParseJSON(f *testing.F) {
	f.Add(`{"valueBase64":"","headers":[{"key":"a"}],"valueDecoded":{"schemaId":1,"data":{"a":1}}}`)
	for _, line := range otherFormats {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		first, _, err := ParseJSON([]byte(line), 7)
		if err != nil {
			return
		}
		second, _, err := ParseJSON(AppendJSON(nil, "t", 0, first), 8)
		if err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%#v becomes %#v, %v", first, second, err)
		}
	})
}

// otherFormats has one record as kcat and as the HTTP API write it.
var otherFormats = []string{
	`{"topic":"t","partition":2,"offset":0,"tstype":"create","ts":9,"broker":1,"headers":["h","` + "\xfe" +
		`","i",null],"key":"{}","payload":"\u0000` + "\xff" + `é\n"}`,
	`{"partition":2,"offset":0,"timestamp":9,"key":{},"value_base64":"AP/DqQo=",` +
		`"headers":[{"name":"h","value_base64":"/g=="},{"name":"i","value":null}]}`,
}

func TestOtherFormats(t *testing.T) {
	want := record.Record{Timestamp: 9, Key: []byte("{}"), Value: []byte("\x00\xffé\n"),
		Headers: []record.HeaderField{{Key: "h", Value: []byte{0xfe}}, {Key: "i"}}}
	for _, line := range otherFormats {
		got, partition, err := ParseJSON([]byte(line), 7)
		if err != nil || partition != 2 || !reflect.DeepEqual(got, want) {
			t.Errorf("%q gives %#v in partition %d, %v", line, got, partition, err)
		}
	}
}

func TestEditedLines(t *testing.T) {
	for line, want := range map[string]int64{
		`{"value":"v"}`:                                         7,
		`{"value":"v","timestampMs":0}`:                         0,
		`{"value":"v","timestamp":"1970-01-01T01:00:02+01:00"}`: 2000,
		`{"value":"v","timestamp":"2026-12-30 01:50:00Z"}`:      1798595400000,
		`{"value":"v","timestamp":1769871845}`:                  1769871845000,
		`{"value":"v","timestamp":1769871845,"offset":0}`:       1769871845,
		`{"payload":"v","tstype":"create","ts":-5}`:             -5,
		`{"value":"v","timestamp":"-","timestampMs":-5}`:        -5,
	} {
		if r, partition, err := ParseJSON([]byte(line), 7); err != nil || r.Timestamp != want || partition != -1 {
			t.Errorf("%s: %+v, partition %d, %v", line, r, partition, err)
		}
	}
	for line, want := range map[string]string{
		`{"key":"k"}`:                    "value is required",
		`{"value":"v","city":"Oslo"}`:    `unknown field "city"`,
		`{"value":true}`:                 "value cannot be a JSON bool",
		`{"value":"v","key":1}`:          ": key cannot be a JSON number",
		`{"value":"v","valueBase64":""}`: "cannot be combined",
		`{"valueBase64":"!"}`:            "valueBase64: illegal base64",
		`{"value":"v"}{"value":"w"}`:     "text follows",
		`{"value":"v"`:                   "unexpected EOF",
		"{\"value\":\"\xff\"}":           "not UTF-8",
		`{"value":"v","timestampMs":-5}`: "before 1970",
		`{"value":"v","timestamp":-5}`:   "before 1970",
		`{"value":"v","ts":1}`:           "needs payload",
		`{"value":"v","payload":"w"}`:    "cannot be combined",
		`{"payload":"","headers":["a"]}`: "followed by its value",
		`null`:                           "expected a JSON object",

		`{"value":"v","timestamp":"2026-01-31T12:00:00"}`:                  "with a zone",
		`{"value":"v","timestamp":"2026-01-31T12:00:00Z","timestampMs":1}`: "disagree",
	} {
		if _, _, err := ParseJSON([]byte(line), 7); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}

func TestLand(t *testing.T) {
	const hour = 3_600_000
	for name, c := range map[string]struct {
		times          []int64
		at             record.Offset
		sought, landed int64
		warning        string
	}{
		"in order":      {[]int64{hour, 5 * hour, 6 * hour}, 1, 2 * hour, 5 * hour, ""},
		"small skew":    {[]int64{2 * hour, 2*hour - 1000}, 0, 2 * hour, 2 * hour, ""},
		"future":        {[]int64{hour, 99 * hour}, 1, 2 * hour, 99 * hour, "in the future"},
		"once future":   {[]int64{hour, 9 * hour, hour}, 1, 2 * hour, 9 * hour, "out of order (offset 2 has"},
		"sought future": {[]int64{98 * hour, 99 * hour}, 1, 99 * hour, 99 * hour, ""},
		"by offset":     {[]int64{99 * hour, hour}, 0, NoTime, 99 * hour, ""},
		"end":           {[]int64{hour}, 1, 2 * hour, NoTime, ""},
	} {
		read := func(record.Offset) (record.Read, error) {
			b := record.NewBuilder(record.BuilderOptions{})
			for _, ms := range c.times {
				if err := b.Append(record.Record{Timestamp: ms}); err != nil {
					return record.Read{}, err
				}
			}
			batch, err := b.Build()
			return record.Read{Batches: [][]byte{batch}, Next: record.Offset(len(c.times))}, err
		}
		l, err := Land(read, c.at, c.sought, time.UnixMilli(10*hour))
		if err != nil || l.TimestampMs != c.landed {
			t.Errorf("%s: %+v, %v", name, l, err)
		}
		if (l.Warning == "") != (c.warning == "") || !strings.Contains(l.Warning, c.warning) {
			t.Errorf("%s: the warning is %q, want %q", name, l.Warning, c.warning)
		}
	}
}
