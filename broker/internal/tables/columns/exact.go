package columns

// Columns round some values, and move others into their range. The readers here do neither, so that keys that differ
// stay apart. Tables store what package keyid makes of the results.

import (
	"math"
	"math/big"
	"regexp"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// ExactDecimal returns nil unless t is a decimal in any form. The unscaled value of a malformed decimal is nil.
func ExactDecimal(t *typed.Type) func(typed.Value) (unscaled *big.Int, scale int64) {
	var read func(typed.Value) number
	switch {
	case t.Kind == typed.Decimal:
		read = func(v typed.Value) number { return number{fromTwosComplement(v.Bytes), int64(t.Scale)} }
	case t.Source != nil:
		read = decimalReader(t)
	}
	if read == nil {
		return nil
	}
	return func(v typed.Value) (*big.Int, int64) {
		if n := read(v).unwrapped(); n.valid() {
			return n.unscaled, n.scale
		}
		return nil, 0
	}
}

// Instant is a time since the epoch or since midnight. For a date, Seconds counts days.
type Instant struct {
	Seconds, Nanos int64
	// Infinity is 1 or -1 for an infinite value, whose other fields are 0.
	Infinity int64
}

// ExactTemporal returns nil unless t is a date, a time or a timestamp in a primitive. The reader returns false for a
// text that it cannot read exactly.
func ExactTemporal(t *typed.Type) (typed.Kind, func(typed.Value) (Instant, bool)) {
	l, known := temporals[sourceOf(t).Logical]
	switch {
	case t.Kind >= typed.Date && t.Kind <= typed.TimestampTZ:
		l = temporal{t.Kind, time.Microsecond}
	case known && l.unit == 0 && t.Kind == typed.String:
		return l.kind, func(v typed.Value) (Instant, bool) { return instantOfText(l.kind, string(v.Bytes)) }
	case l.unit == 0 || !isInteger(t.Kind):
		return 0, nil
	}
	return l.kind, func(v typed.Value) (Instant, bool) {
		if sign := l.infinityOf(v.Int); known && sign != 0 {
			return Instant{Infinity: sign}, true
		}
		if l.kind == typed.Date {
			return Instant{Seconds: v.Int}, true
		}
		perSecond := int64(time.Second / l.unit)
		at := time.Unix(v.Int/perSecond, v.Int%perSecond*int64(l.unit)+int64(v.Float))
		return Instant{Seconds: at.Unix(), Nanos: int64(at.Nanosecond())}, true
	}
}

// infinityOf returns the sign of one of Debezium's infinities, or 0.
func (l temporal) infinityOf(n int64) int64 {
	// In nanoseconds, the numbers next to the infinities are times in the years 1677 and 2262.
	ordinary := l.unit == time.Nanosecond && n != infinity && n != minusInfinity
	switch {
	case l.kind == typed.Date:
		return min(max(infiniteDays[n], -1), 1)
	case l.kind == typed.Time, ordinary && n != math.MaxInt64 && n != math.MinInt64:
	case n >= infinity:
		return 1
	case n <= minusInfinity:
		return -1
	}
	return 0
}

var belowNanosecond = regexp.MustCompile(`^\d{9}0*[1-9]`)

func instantOfText(kind typed.Kind, text string) (Instant, bool) {
	if point := strings.IndexAny(text, ".,"); point >= 0 && belowNanosecond.MatchString(text[point+1:]) {
		return Instant{}, false
	}
	standard := strings.Replace(strings.ToUpper(text), " ", "T", 1)
	for _, layout := range layouts[kind] {
		t, err := time.Parse(layout, standard)
		switch {
		case err != nil:
		case kind == typed.Date:
			return Instant{Seconds: fromTime(kind, t)}, true
		case kind == typed.Time:
			return Instant{Seconds: fromTime(kind, t) / 1e6, Nanos: int64(t.Nanosecond())}, true
		default:
			return Instant{Seconds: t.Unix(), Nanos: int64(t.Nanosecond())}, true
		}
	}
	for prefix, positive := range infiniteTexts {
		switch {
		case !strings.HasPrefix(text, prefix):
		case positive:
			return Instant{Infinity: 1}, true
		default:
			return Instant{Infinity: -1}, true
		}
	}
	return Instant{}, false
}
