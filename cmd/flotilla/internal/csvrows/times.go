package csvrows

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
	"github.com/flotilla-log/flotilla/proto/units"
)

// TimeType describes a field that holds a time.
type TimeType struct {
	Kind typed.Kind    // Date, Time, Timestamp or TimestampTZ; 0 for any other field
	Unit time.Duration // what a number counts in the field; 0 if it takes no number
	// Unchecked is set for JSON Schema, whose formats are annotations, so that the field also takes any other text.
	Unchecked bool
	// InUnion is set if the field also takes another type than null. The schema then chooses the type of a text.
	InUnion bool
}

// The formats that are tried without --time-format. They are compiled on first use, which most commands never reach.
var (
	yearFirstFormats = sync.OnceValue(func() []TimeFormat { return mustParseFormats("%Y-%m-%d", "%Y/%m/%d") })
	otherFormats     = sync.OnceValue(func() []TimeFormat {
		return mustParseFormats("%m/%d/%Y", "%d/%m/%Y", "%d.%m.%Y", "%m.%d.%Y", "%d-%m-%Y", "%m-%d-%Y", "%d-%b-%Y",
			"%d %b %Y", "%b %d, %Y", "%Y%m%dT%H%M%S", "%Y%m%dT%H%M%S%z")
	})
	compactFormats = sync.OnceValue(func() []TimeFormat {
		return mustParseFormats("%Y%m%d", "%Y%m%d%H%M", "%Y%m%d%H%M%S")
	})
	yearLastFormats = sync.OnceValue(func() []TimeFormat { return mustParseFormats("%d%m%Y%H%M%S", "%m%d%Y%H%M%S") })
	// doubtfulFormats are only suggested, because they lack the century or look like counts.
	doubtfulFormats = sync.OnceValue(func() []TimeFormat {
		return mustParseFormats("%m/%d/%y", "%d/%m/%y", "%d.%m.%y", "%d-%b-%y", "%Y", "%Y-%m", "%Y%m", "%Y%m%d%H",
			"%Y%m%d%H%M%S%f")
	})
)

// compactStart matches digits that begin with a likely year.
var compactStart = regexp.MustCompile(`^(19|20|21)\d{2,}$`)

// compactYearLast matches a day and a month in either order, a likely year, and a time of day.
var compactYearLast = regexp.MustCompile(`^[0-3]\d[0-3]\d(19|20)\d{8}$`)

// serialText matches the number that a spreadsheet stores for a date from 1927 on.
var serialText = regexp.MustCompile(`^[1-9]\d{4}([.,]\d+)?$`)

// Timestamp reads a cell of --timestamp-column, which is in UTC unless it or the notation has a zone.
func (n Notation) Timestamp(cell, column string) (time.Time, error) {
	n.Zone = cmp.Or(n.Zone, time.UTC)
	f := Field{Name: column, Time: TimeType{Kind: typed.TimestampTZ, Unit: time.Millisecond}}
	word := strings.TrimSpace(cell)
	t, err := n.readTime(word, f)
	if err != nil {
		return time.Time{}, err
	}
	// A topic has no use for the year 9999 that stands for "never" in a field.
	if t.isCount && t.Year() == 9999 && n.formatsOf(f) == nil {
		return time.Time{}, n.unreadable(word, f)
	}
	return n.instant(word, t)
}

// timeJSON converts a word to the form in which all schemas read a time.
func (n Notation) timeJSON(word string, f Field) ([]byte, error) {
	if f.Shape.Timestamp && word == strconv.FormatInt(math.MaxInt64, 10) { // "never"
		return []byte(word), nil
	}
	if f.Time.Kind == typed.Time {
		t, ok := yearFirstFormats()[0].parse("1970-01-01 " + word)
		if !ok || t.hasZone {
			return nil, fmt.Errorf("%.60q is not a time of day without a zone, such as 15:04:05", word)
		}
		return Quote(n.truncate(t.Time, f).Format("15:04:05.999999999")), nil
	}
	t, err := n.readTime(word, f)
	if err != nil {
		return nil, err
	}
	t.Time = n.truncate(t.Time, f)
	switch f.Time.Kind {
	case typed.Date:
		if !wallClock(t.Time).Truncate(24 * time.Hour).Equal(wallClock(t.Time)) {
			return nil, fmt.Errorf("%.60q has a time of day, and the field is a date", word)
		}
		return Quote(t.Format(time.DateOnly)), nil
	case typed.Timestamp:
		if t.hasZone && n.Zone == nil {
			return nil, fmt.Errorf("%.60q has a zone, and the field has none: name the field's, such as "+
				"--time-zone UTC", word)
		}
		if t.hasZone {
			t.Time = t.In(n.Zone)
		}
		return Quote(t.Format("2006-01-02T15:04:05.999999999")), nil
	}
	if _, err := time.Parse(time.RFC3339, strings.ToUpper(word)); err == nil && f.Time.Unchecked {
		return Quote(word), nil // JSON stores the spelling
	}
	instant, err := n.instant(word, t)
	if instant.UTC().Year() <= 9999 {
		instant = instant.UTC()
	}
	return Quote(instant.Format(time.RFC3339Nano)), err
}

func (n Notation) truncate(t time.Time, f Field) time.Time {
	truncated := t.Truncate(f.Time.Unit)
	if !truncated.Equal(t) {
		n.Warnings.Printf("column %.60q: times are rounded down to the field's precision of %v", f.Name, f.Time.Unit)
	}
	return truncated
}

// formatsOf returns the formats that name the column, or else those for all columns.
func (n Notation) formatsOf(f Field) []TimeFormat {
	var own, common []TimeFormat
	for _, format := range n.TimeFormats {
		switch {
		case format.Column == f.Name:
			own = append(own, format)
		case format.Column == "" && (format.unit == 0 || f.Time.Kind != typed.Date):
			common = append(common, format)
		}
	}
	if own != nil {
		return own
	}
	return common
}

// readTime returns the reading of the first given format that fits, or else the word's only reading.
func (n Notation) readTime(word string, f Field) (writtenTime, error) {
	given := n.formatsOf(f)
	for _, format := range slices.Concat(given, yearFirstFormats()) {
		if t, ok := format.parse(word); ok {
			return t, nil
		}
	}
	hasForm := func(format TimeFormat) bool { return format.pattern != nil && format.pattern.MatchString(word) }
	if i := slices.IndexFunc(given, hasForm); i >= 0 && countText.MatchString(word) { // as in 202602301504
		return writtenTime{}, fmt.Errorf("%.60q is not a valid time in the format %s", word, given[i].text)
	}
	if given == nil && n.isSeconds(word, f) {
		t, _ := countFormat(time.Second).parse(word)
		n.Warnings.columnf(f.Name, "%.60s is read as Unix seconds, which is %s", word, t.Format(time.RFC3339))
		return t, nil
	}
	var readings []writtenTime
	for _, format := range likelyFormats(word, f.Time.Unit) {
		if t, ok := format.parse(word); ok {
			readings = append(readings, t)
		}
	}
	// 31/1/2026 in a column that is said to begin with the month casts doubt on the other rows.
	contradicts := given != nil && !countText.MatchString(word)
	readings = slices.CompactFunc(readings, func(a, b writtenTime) bool { return a.Equal(b.Time) })
	if len(readings) != 1 || contradicts {
		return writtenTime{}, n.unreadable(word, f)
	}
	if readings[0].isCount && n.HasCounts != nil {
		n.HasCounts[f.Name] = true
	}
	return readings[0], nil
}

// isSeconds reports whether a word is a Unix time in seconds. A word such as 2026013115 may be a date with an hour. In
// a column of milliseconds, a small number may be a date in 1970.
func (n Notation) isSeconds(word string, f Field) bool {
	m := countText.FindStringSubmatch(word)
	takesSeconds := f.Time.Kind != typed.Date && !f.Time.Unchecked && !n.HasCounts[f.Name]
	if m == nil || !takesSeconds || word[0] == '0' {
		return false
	}
	if _, err := time.Parse("2006010215", word); err == nil && compactStart.MatchString(word) {
		return false
	}
	count, err := strconv.ParseInt(m[1], 10, 64)
	return err == nil && units.IsUnixSeconds(count)
}

// likelyFormats includes the field's unit only if the size of the number suggests that unit.
func likelyFormats(word string, unit time.Duration) (formats []TimeFormat) {
	if !countText.MatchString(word) {
		return otherFormats()
	}
	if compactStart.MatchString(word) {
		formats = slices.Clone(compactFormats())
	}
	if compactYearLast.MatchString(word) {
		formats = append(formats, yearLastFormats()...)
	}
	if unit == 0 || word[0] == '-' {
		return formats
	}
	t, _ := parseCount(word, unit)
	isNever := t.Year() == 9999 && t.YearDay() == 365
	isCompact := compactStart.MatchString(word) && t.Year() > 2500
	if isNever || likelyUnit(word) == unit && !isCompact {
		formats = append(formats, countFormat(unit))
	}
	return formats
}

func countFormat(unit time.Duration) TimeFormat { return TimeFormat{text: unitNames[unit], unit: unit} }

// likelyUnit returns the unit in which a count is before the year 5138 and, if it can be, after 1973.
func likelyUnit(count string) time.Duration {
	whole, _, _ := strings.Cut(strings.TrimLeft(count, "+-0"), ".")
	unit := time.Second
	for digits := 11; len(whole) > digits && unit > time.Nanosecond; digits += 3 {
		unit /= 1000
	}
	return unit
}

// unreadable lists each flag that would load the word, with its result.
func (n Notation) unreadable(word string, f Field) error {
	if serialText.MatchString(word) {
		return fmt.Errorf("%.60q seems to count days, as a spreadsheet does: format the column as a date there, and "+
			"save the file again", word)
	}
	formats, column := slices.Concat(otherFormats(), doubtfulFormats()), ""
	if countText.MatchString(word) {
		formats = nil
		if compactStart.MatchString(word) {
			formats = slices.Concat(compactFormats(), doubtfulFormats())
		}
		if compactYearLast.MatchString(word) {
			formats = append(formats, yearLastFormats()...)
		}
		formats = append(formats, countFormat(likelyUnit(word)), countFormat(cmp.Or(f.Time.Unit, likelyUnit(word))))
	}
	// Another column may count in another unit, or have the format that was given.
	if countText.MatchString(word) || len(n.TimeFormats) > 0 {
		column = f.Name + "="
	}
	var choices []string
	for _, format := range slices.Compact(formats) {
		if t, ok := format.parse(word); ok {
			choices = append(choices, flagText("--time-format", column+format.text)+" for "+t.Format("2 January 2006"))
		}
	}
	if choices == nil {
		return fmt.Errorf("%.60q is not a time in a known form: write it as 2026-01-31 15:04:05, or describe it with "+
			"--time-format", word)
	}
	return fmt.Errorf("%.60q is ambiguous: pass %s", word, strings.Join(choices, ", or "))
}

// instant places a time without a zone in that of the notation. It refuses a time that the zone skips or repeats.
func (n Notation) instant(word string, t writtenTime) (time.Time, error) {
	if t.hasZone || t.isCount {
		return t.Time, nil
	}
	if n.Zone == nil {
		return time.Time{}, fmt.Errorf("%.60q has no time zone: name one, such as --time-zone UTC or --time-zone "+
			"Europe/Berlin", word)
	}
	before, after := t.AddDate(0, 0, -1).In(n.Zone), t.AddDate(0, 0, 1).In(n.Zone)
	var found []time.Time
	for _, near := range []time.Time{before, after} {
		_, offset := near.Zone()
		candidate := t.Add(-time.Duration(offset) * time.Second).In(n.Zone)
		if wallClock(candidate).Equal(t.Time) && !slices.ContainsFunc(found, candidate.Equal) {
			found = append(found, candidate)
		}
	}
	if len(found) != 1 {
		return time.Time{}, fmt.Errorf("%.60q is skipped or repeated when the clocks of %s change: add %s or %s to "+
			"the cell", word, n.Zone, before.Format("-07:00"), after.Format("-07:00"))
	}
	return found[0], nil
}

// wallClock returns the date and the clock of t as a time in UTC.
func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.Add(time.Duration(offset) * time.Second).UTC()
}
