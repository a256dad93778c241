package avro

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	day         = 24 * time.Hour
	clockSyntax = `(\d\d:\d\d)(?:(:\d\d)(?:\.(\d+))?)?`
)

var (
	clockText     = regexp.MustCompile(`^` + clockSyntax + `$`)
	timestampText = regexp.MustCompile(
		`^(\d{4}-\d\d-\d\d)[Tt ]` + clockSyntax + `([Zz]|[+-](?:[01]\d|2[0-3]):[0-5]\d)?$`)
	durationText = regexp.MustCompile(
		`^P(?:(\d+)Y)?(?:(\d+)M)?(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)(?:\.(\d+))?S)?)?$`)

	errOutOfRange = errors.New("it is out of range")
)

func (l logical) isClock() bool { return strings.HasPrefix(l.name, "time-") }

func (l logical) hasZone() bool { return strings.HasPrefix(l.name, "timestamp-") }

// layout returns the form of a date, a time or a timestamp in the notation of package time.
func (l logical) layout() string {
	clock := time.TimeOnly +
		map[time.Duration]string{time.Millisecond: ".000", time.Microsecond: ".000000", 1: ".000000000"}[l.unit]
	switch {
	case l.name == "date":
		return time.DateOnly
	case l.isClock():
		return clock
	case l.hasZone():
		return time.DateOnly + "T" + clock + "Z"
	}
	return time.DateOnly + "T" + clock
}

// temporal encodes a date, a time or a timestamp. A number counts the type's units, as in Avro's JSON encoding.
func (e *encoder) temporal(n *node, text string, isNumber bool) error {
	l := n.logical
	v, err := strconv.ParseInt(text, 10, 64)
	switch {
	case !isNumber:
		v, err = l.parseTemporal(text)
	case errors.Is(err, strconv.ErrSyntax):
		err = errors.New("a number must be whole")
	case err != nil, n.kind == "int" && v != int64(int32(v)), l.isClock() && (v < 0 || v >= int64(day/l.unit)):
		err = errOutOfRange
	}
	e.out = binary.AppendVarint(e.out, v)
	return err
}

func (l logical) parseTemporal(text string) (int64, error) {
	malformed := fmt.Errorf("write it as %s", l.layout())
	if l.name == "date" {
		t, err := time.Parse(time.DateOnly, text)
		if err != nil {
			return 0, malformed
		}
		return t.Unix() / int64(day.Seconds()), nil
	}
	if l.isClock() {
		if !clockText.MatchString(text) {
			return 0, malformed
		}
		text = "1970-01-01T" + text
	}
	m := timestampText.FindStringSubmatch(text)
	if m == nil {
		return 0, malformed
	}
	date, minutes, seconds, fraction, zone := m[1], m[2], cmp.Or(m[3], ":00"), m[4], strings.ToUpper(m[5])
	switch {
	case l.hasZone() && zone == "":
		return 0, errors.New("it needs a time zone, such as Z or +02:00")
	case !l.hasZone() && zone != "":
		return 0, errors.New("a local timestamp has no time zone")
	}
	t, err := time.Parse(time.RFC3339, date+"T"+minutes+seconds+cmp.Or(zone, "Z"))
	if err != nil {
		return 0, errors.New("there is no such day or time")
	}
	units, err := fractionUnits(fraction, l.unit)
	v := big.NewInt(t.Unix())
	v.Mul(v, big.NewInt(int64(time.Second/l.unit))).Add(v, big.NewInt(units))
	if !v.IsInt64() {
		return 0, errOutOfRange
	}
	return v.Int64(), err
}

// fractionUnits converts the digits after the point of a second. It never rounds.
func fractionUnits(fraction string, unit time.Duration) (int64, error) {
	places := len(strconv.Itoa(int(time.Second/unit))) - 1
	fraction = strings.TrimRight(fraction, "0")
	if len(fraction) > places {
		return 0, fmt.Errorf("its seconds have more than %d digits after the point", places)
	}
	return strconv.ParseInt(fraction+strings.Repeat("0", places-len(fraction)), 10, 64)
}

// formatTemporal returns the text of a date, a time or a timestamp, if parseTemporal would accept it.
func (l logical) formatTemporal(v int64) (text string, ok bool) {
	var t time.Time
	switch {
	case l.name == "date":
		t = time.Unix(v*int64(day.Seconds()), 0)
	case l.isClock() && (v < 0 || v >= int64(day/l.unit)):
		return "", false
	default:
		perSecond := int64(time.Second / l.unit)
		t = time.Unix(v/perSecond, v%perSecond*int64(l.unit))
	}
	t = t.UTC()
	return t.Format(l.layout()), t.Year() >= 0 && t.Year() <= 9999
}

// parseDuration converts ISO 8601 to Avro's three counts: months, days and milliseconds.
func parseDuration(text string) (b []byte, _ error) {
	m := durationText.FindStringSubmatch(text)
	if m == nil || text == "P" || strings.HasSuffix(text, "T") {
		return nil, errors.New("write it as P1M2DT3.004S")
	}
	millis, err := fractionUnits(m[8], time.Millisecond)
	if err != nil {
		return nil, err
	}
	counts := [3]uint64{2: uint64(millis)}
	for i, part := range []struct{ count, factor uint64 }{
		{0, 12}, {0, 1}, {1, 7}, {1, 1}, {2, 3_600_000}, {2, 60_000}, {2, 1000},
	} {
		v, err := strconv.ParseUint(cmp.Or(m[i+1], "0"), 10, 32)
		counts[part.count] += v * part.factor
		if err != nil || counts[part.count] > math.MaxUint32 {
			return nil, errOutOfRange
		}
	}
	for _, count := range counts {
		b = binary.LittleEndian.AppendUint32(b, uint32(count))
	}
	return b, nil
}

func formatDuration(b []byte) string {
	count := func(i int) uint32 { return binary.LittleEndian.Uint32(b[4*i:]) }
	return fmt.Sprintf("P%dM%dDT%d.%03dS", count(0), count(1), count(2)/1000, count(2)%1000)
}
