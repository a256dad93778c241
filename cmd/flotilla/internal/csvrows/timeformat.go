package csvrows

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // the container image and Windows have no database of zones
)

const (
	zoneSyntax  = `(?P<z>Z|UTC|GMT|[+-](?:[01]\d|2[0-3])(?::?[0-5]\d(?::[0-5]\d)?)?)`
	clockSyntax = `(?P<H>\d\d?):(?P<M>\d\d)(?::(?P<S>\d\d)(?:[.,](?P<f>\d+))?)?(?: ?(?P<p>[AP]M))?`
)

var (
	directives = map[string]string{
		"%Y": `(?P<Y>\d{4})`, "%y": `(?P<y>\d\d)`, "%m": `(?P<m>\d\d?)`, "%d": `(?P<d>\d\d?)`,
		"%b": `(?P<b>[a-z]{3,9})`, "%B": `(?P<b>[a-z]{3,9})`, "%a": `[a-z]{3}`, "%A": `[a-z]{6,9}`,
		"%H": `(?P<H>\d\d?)`, "%I": `(?P<H>\d\d?)`, "%M": `(?P<M>\d\d)`, "%S": `(?P<S>\d\d)`, "%f": `(?P<f>\d+)`,
		"%p": `(?P<p>[AP]M)`, "%z": zoneSyntax, "Z": `(?P<z>Z)`, "%%": `%`, " ": ` +`,
	}
	formatToken = regexp.MustCompile(`(?s)%?.`)
	// adjacentNumbers matches a format in which only their widths separate two numbers.
	adjacentNumbers = regexp.MustCompile(`(%[YymdHIMS]){2}`)
	zoneText        = regexp.MustCompile(`(?i)^` + zoneSyntax + `$`)
	countText       = regexp.MustCompile(`^([+-]?\d+)(?:\.(\d+))?$`)

	unitNames = map[time.Duration]string{
		time.Second: "unix-s", time.Millisecond: "unix-ms", time.Microsecond: "unix-us", time.Nanosecond: "unix-ns",
	}
)

// TimeFormat is a value of --time-format.
type TimeFormat struct {
	Column string // empty: all columns

	text    string
	unit    time.Duration  // of a count since the Unix epoch
	pattern *regexp.Regexp // nil for a count; its groups are named after the directives
}

// ParseTimeFormat reads a unit such as unix-ms or a format of strftime, with an optional COLUMN= before it. A format
// without an hour also matches a date that is followed by a time of day.
func ParseTimeFormat(text string) (TimeFormat, error) {
	f := TimeFormat{text: text}
	if i := strings.LastIndex(text, "="); i >= 0 {
		f.Column, f.text = strings.TrimSpace(text[:i]), text[i+1:]
	}
	for unit, name := range unitNames {
		if f.text == name {
			f.unit = unit
			return f, nil
		}
	}
	var syntax string
	for _, token := range formatToken.FindAllString(f.text, -1) {
		if token[0] == '%' && directives[token] == "" {
			return f, fmt.Errorf("%s is not one of %s", token, "%Y %y %m %b %B %d %a %A %H %I %p %M %S %f %z")
		}
		syntax += cmp.Or(directives[token], regexp.QuoteMeta(token))
	}
	if err := checkParts(syntax); err != nil {
		return f, err
	}
	if adjacentNumbers.MatchString(f.text) {
		syntax = strings.ReplaceAll(syntax, `\d\d?`, `\d\d`)
	}
	if !strings.Contains(syntax, "<H>") {
		syntax += `(?:(?:T|,? +)` + clockSyntax + `(?: *` + zoneSyntax + `)?)?`
	}
	var err error
	f.pattern, err = regexp.Compile(`(?i)^` + syntax + `$`)
	return f, err
}

// checkParts refuses a format that would yield a wrong time, such as one that confuses %m and %M.
func checkParts(syntax string) error {
	count := func(group string) int { return strings.Count(syntax, "(?P<"+group+">") }
	above := 1
	for i, n := range []int{count("Y") + count("y"), count("m") + count("b"), count("d"), count("H"), count("M"),
		count("S"), count("f")} {
		if n > above || i == 0 && n == 0 {
			return errors.New("use unix-s, unix-ms, unix-us, unix-ns, or a format such as '%d/%m/%Y %H:%M' that has " +
				"each part from the year down once")
		}
		above = n
	}
	return nil
}

func mustParseFormats(texts ...string) (formats []TimeFormat) {
	for _, text := range texts {
		f, err := ParseTimeFormat(text)
		if err != nil {
			panic(err)
		}
		formats = append(formats, f)
	}
	return formats
}

// ParseZone reads the value of --time-zone. It returns nil for the empty string.
func ParseZone(name string) (*time.Location, error) {
	switch {
	case name == "":
		return nil, nil
	case zoneText.MatchString(name):
		return fixedZone(name), nil
	}
	return time.LoadLocation(name)
}

// fixedZone takes a match of zoneSyntax, or the empty string for UTC.
func fixedZone(text string) *time.Location {
	if !strings.ContainsAny(text, "+-") {
		return time.UTC
	}
	digits := strings.ReplaceAll(text[1:], ":", "") + "0000"
	seconds := 3600*atoi(digits[:2]) + 60*atoi(digits[2:4]) + atoi(digits[4:6])
	if text[0] == '-' {
		seconds = -seconds
	}
	return time.FixedZone(text, seconds)
}

// atoi takes a few digits, or none for 0.
func atoi(digits string) int {
	n, _ := strconv.Atoi(cmp.Or(digits, "0"))
	return n
}

// billionths converts the digits after a decimal point.
func billionths(fraction string) int { return atoi((fraction + "000000000")[:9]) }

// writtenTime is a time as a cell has it. Without a zone, Time has the cell's date and clock in UTC.
type writtenTime struct {
	time.Time
	hasZone, isCount bool
}

func (f TimeFormat) parse(word string) (writtenTime, bool) {
	if f.pattern == nil {
		t, ok := parseCount(word, f.unit)
		return writtenTime{Time: t, isCount: true}, ok
	}
	m := f.pattern.FindStringSubmatch(word)
	if m == nil {
		return writtenTime{}, false
	}
	part := func(name string) string {
		if i := f.pattern.SubexpIndex(name); i >= 0 {
			return m[i]
		}
		return ""
	}
	year, month, day := atoi(part("Y")), time.Month(atoi(cmp.Or(part("m"), "1"))), atoi(cmp.Or(part("d"), "1"))
	if short := part("y"); short != "" {
		year = 1969 + (atoi(short)+31)%100 // 1969 to 2068, as in POSIX
	}
	if name := part("b"); name != "" {
		month = monthNamed(name)
	}
	hour, minute, second := hourOfDay(atoi(part("H")), part("p")), atoi(part("M")), atoi(part("S"))
	t := time.Date(year, month, day, hour, minute, second, billionths(part("f")), fixedZone(part("z")))
	// time.Date carries a part that is out of range into the next one.
	exists := t.Month() == month && t.Hour() == hour && t.Minute() == minute
	return writtenTime{Time: t, hasZone: part("z") != ""}, exists && second < 60
}

// monthNamed returns 0 unless name begins an English name of a month.
func monthNamed(name string) time.Month {
	for m := time.January; m <= time.December; m++ {
		if strings.HasPrefix(strings.ToLower(m.String()), strings.ToLower(name)) {
			return m
		}
	}
	return 0
}

// hourOfDay returns -1 for an hour such as 13 AM.
func hourOfDay(hour int, half string) int {
	switch {
	case half == "":
		return hour
	case hour > 12:
		return -1
	case strings.EqualFold(half, "PM"):
		return hour%12 + 12
	}
	return hour % 12
}

// parseCount accepts the years 1 to 9999.
func parseCount(word string, unit time.Duration) (time.Time, bool) {
	const secondsMin, secondsMax = -62135596800, 253402300799
	m := countText.FindStringSubmatch(word)
	if m == nil {
		return time.Time{}, false
	}
	n, err := strconv.ParseInt(m[1], 10, 64)
	perSecond := int64(time.Second / unit)
	seconds, fraction := n/perSecond, int64(billionths(m[2]))/perSecond
	if word[0] == '-' {
		fraction = -fraction
	}
	t := time.Unix(seconds, n%perSecond*int64(unit)+fraction).UTC()
	return t, err == nil && seconds >= secondsMin && seconds <= secondsMax
}
