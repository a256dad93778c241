package csvrows

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

func timeField(kind typed.Kind, unit time.Duration) Field {
	return Field{Name: "at", Shape: typed.Shape{Text: true, Null: true}, Time: TimeType{Kind: kind, Unit: unit}}
}

func TestTimes(t *testing.T) {
	millis, micros := timeField(typed.TimestampTZ, time.Millisecond), timeField(typed.TimestampTZ, time.Microsecond)
	const usual = `"2026-01-31T15:04:05Z"`
	for _, c := range []struct {
		field   Field
		zone    string
		formats []string
		cells   map[string]string // the value, or a part of the error
	}{
		{millis, "UTC", nil, map[string]string{
			"20260131150405": usual, "1769871845000": usual, "2026-01-31 20:34:05+0530": usual, "NA": "null",
			"1/31/2026 3:04:05 PM": usual, "31.01.2026 15:04:05": usual, "31 Jan 2026 15:04:05 GMT": usual,
			"20260131T150405Z": usual, "1/1/2026 12:00 AM": `"2026-01-01T00:00:00Z"`,
			"946684800000": `"2000-01-01T00:00:00Z"`, "253402214400000": `"9999-12-31T00:00:00Z"`,
			"1969-12-31 23:59:59.9999": `"1969-12-31T23:59:59.999Z"`, "1900-01-01 00:19:32+00:19:32": `T00:00:00Z"`,
			"202601311504": "ambiguous", "20260231150405": "ambiguous", "1/2/2026": "ambiguous", "46053": "spreadsheet",
			"2026-02-30": "known form", "0000-00-00": "known form", "2026-01-31 24:00": "known form",
			"2026-01-31 15:04 CST": "known form", "31012026150405": "%d%m%Y%H%M%S", "01312026150405": "%m%d%Y%H%M%S",
			"1769871845": usual, "2026-01-31 15:04:05Z": usual, "2026013115": "ambiguous",
			"20120120150405": `"2012-01-20T15:04:05Z"`, "32503680000000": `"3000-01-01T00:00:00Z"`,
		}},
		{millis, "UTC", []string{"%Y%m%d%H%M"}, map[string]string{
			"202601311504": `"2026-01-31T15:04:00Z"`, "202602301504": "not a valid time", "1769871845000": usual,
		}},
		{micros, "", nil, map[string]string{
			"1769871845000000": usual, "1769871845000": "ambiguous", "20260131150405123": "ambiguous",
			"2026-01-31 15:04:05": "--time-zone",
		}},
		{millis, "Europe/Berlin", nil, map[string]string{
			"2026-01-31 16:04:05": usual, "1769871845000": usual, "2026-10-25 03:00": `"2026-10-25T02:00:00Z"`,
			"2026-03-29 02:30": "add +01:00 or +02:00", "2026-10-25 02:30": "add +02:00 or +01:00",
			"2026-10-25 02:30+02:00": `"2026-10-25T00:30:00Z"`,
		}},
		{millis, "-05:00", []string{"%m/%d/%y", "unix-s", "other=unix-ns"}, map[string]string{
			"1/31/26 10:04:05": usual, "1769871845": usual, "31/1/2026": "ambiguous", "1/1/69": `"1969-01-01T05:00:00Z"`,
			"-1.5": `"1969-12-31T23:59:58.5Z"`,
		}},
		{timeField(typed.Date, 0), "", []string{"unix-s"}, map[string]string{
			"20260131": `"2026-01-31"`, "2026-01-31 00:00:00+01": `"2026-01-31"`, "2026-01-31 00:01": "time of day",
		}},
		{timeField(typed.Time, time.Millisecond), "", nil, map[string]string{"3:04 PM": `"15:04:00"`, "15:04Z": "zone"}},
	} {
		zone, err := ParseZone(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		for cell, want := range c.cells {
			got, err := Notation{Zone: zone, TimeFormats: mustParseFormats(c.formats...)}.Value(cell, false, c.field)
			if err != nil {
				got = []byte(err.Error())
			}
			if !strings.Contains(string(got), want) {
				t.Errorf("%q as %+v: %s, want %s", cell, c.field.Time, got, want)
			}
		}
	}
}

// FuzzTimes checks that each format that an error suggests gives the promised date, and that any format gives JSON.
func FuzzTimes(f *testing.F) {
	for _, cell := range []string{"1/2/2026", "01.02.26 8:00", "202601311504", "2026013115", "20260131150405123", "2026",
		"1769871845", "1769871845123456789", "253402214400000", "-5", "31-Jan-26", "01022026150405"} {
		f.Add(cell, "%d/%m/%Y")
	}
	advice := regexp.MustCompile(`--time-format '([^']*)' for (\d+ \w+ \d+)`)
	f.Fuzz(func(t *testing.T, cell, text string) {
		if format, err := ParseTimeFormat(text); err == nil {
			value, err := Notation{TimeFormats: []TimeFormat{format}}.Value(cell, false, timeField(typed.Timestamp, 1))
			if err == nil && !json.Valid(value) {
				t.Fatalf("%q becomes %s", cell, value)
			}
		}
		_, err := Notation{}.Timestamp(cell, "at")
		if err == nil || advice.MatchString(cell) {
			return
		}
		for _, m := range advice.FindAllStringSubmatch(err.Error(), -1) {
			got, err := Notation{TimeFormats: mustParseFormats(m[1])}.Timestamp(cell, "at")
			if err != nil || got.Format("2 January 2006") != m[2] {
				t.Errorf("%q with %s: %v, %v", cell, m[0], got, err)
			}
		}
	})
}
