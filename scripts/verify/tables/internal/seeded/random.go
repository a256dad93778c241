package seeded

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// These are alphabets for RandomText.
const (
	digits    = "0123456789"
	HexDigits = digits + "abcdef"
	Letters   = "abcXYZ 09,'\"\\\n\té日🚢"
)

// RandomText returns length characters of an alphabet.
func RandomText(r *rand.Rand, alphabet string, length int) string {
	choices, text := []rune(alphabet), make([]rune, length)
	for i := range text {
		text[i] = choices[r.IntN(len(choices))]
	}
	return string(text)
}

// RandomDecimal returns a number with a sign and a point.
func RandomDecimal(r *rand.Rand, wholeDigitsMax, scale int) string {
	whole := RandomText(r, digits, 1+r.IntN(wholeDigitsMax))
	return RandomText(r, "+-", 1) + whole + "." + RandomText(r, digits, scale)
}

// RandomTime makes times within 60 years of the Unix epoch, in zones up to 12 hours from UTC.
func RandomTime(layout string) func(*rand.Rand) string {
	const span = int64(60 * 365 * 24 * time.Hour / time.Microsecond)
	return func(r *rand.Rand) string {
		zone := time.FixedZone("", (r.IntN(49)-24)*30*60)
		return time.UnixMicro(r.Int64N(2*span) - span).In(zone).Format(layout)
	}
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func oneIn(r *rand.Rand, n int) bool { return r.IntN(n) == 0 }

// A source makes values of one type, in the text form that the database reads.
type source func(*rand.Rand) string

func among(values ...string) source { return func(r *rand.Rand) string { return pick(r, values...) } }

// or returns one of the values half of the time.
func (s source) or(values ...string) source {
	return func(r *rand.Rand) string { return pick(r, s, among(values...))(r) }
}

// extremeMark precedes a value that may make an error row.
const extremeMark = "!"

// rarely adds extreme values. An error row hides its other values from the comparison.
func (s source) rarely(values ...string) source {
	return func(r *rand.Rand) string {
		if oneIn(r, 25) {
			return extremeMark + pick(r, values...)
		}
		return s(r)
	}
}

func signed(bits int) source {
	random := source(func(r *rand.Rand) string { return fmt.Sprint(int64(r.Uint64()) >> (64 - bits)) })
	lowest := int64(-1) << (bits - 1)
	return random.or("0", "1", "-1", fmt.Sprint(lowest), fmt.Sprint(^lowest), fmt.Sprint(^lowest-1))
}

func unsigned(bits int) source {
	random := source(func(r *rand.Rand) string { return fmt.Sprint(r.Uint64() >> (64 - bits)) })
	return random.or("0", "1", fmt.Sprint(^uint64(0)>>(64-bits)))
}

func decimals(wholeDigitsMax, scale int) source {
	return source(func(r *rand.Rand) string { return RandomDecimal(r, wholeDigitsMax, scale) }).or("0", "1.5", "-1")
}

func texts(alphabet string, lengthMin, lengthMax int) source {
	return func(r *rand.Rand) string { return RandomText(r, alphabet, lengthMin+r.IntN(lengthMax-lengthMin+1)) }
}

// These sources serve both databases.
var (
	words   = texts(Letters, 0, 30).or("", "a", "A", "a ", "null", "1.0", "1.00", "YQ==", `{"a": 1}`, `{"a":1}`)
	octets  = texts(HexDigits, 60, 60).or("", "00", "0000", "61", "ff00", "d76df8")
	singles = among("0", "1", "0.1", "-2.5", "123456", "1.5e-30", "3.4e38")
	doubles = source(func(r *rand.Rand) string { return fmt.Sprint(r.NormFloat64()) }).
		or("0", "1", "0.1", "1e-300", "1.7976931348623157e308", "9007199254740994")
	documents = among(`{}`, `[]`, `"a"`, `1.5`, `true`, `{"b": [1, null, {"c": "é\"🚢"}], "a": 9007199254740993}`,
		`{"schema": null, "payload": 1}`)
	dates  = source(RandomTime(time.DateOnly)).or("1970-01-01", "1969-12-31", "1600-02-29", "9999-12-31")
	clocks = source(RandomTime("15:04:05.000000")).or("00:00:00", "23:59:59.4", "12:00:00.12", "12:00:00.120001")
	// instants are in the range of MySQL's TIMESTAMP. Many end with zeros, which have several spellings.
	instants = source(func(r *rand.Rand) string {
		second := time.Unix(1+r.Int64N(1<<31-2), 0).UTC().Format(time.DateTime)
		return second + "." + texts(digits, 1, 6)(r)
	}).or("2027-01-04 09:30:00", "2027-01-04 09:30:00.12", "2027-01-04 09:30:00.120001")
	timestamps = instants.or("1970-01-01 00:00:00", "1969-12-31 23:59:59.999999", "1900-01-01 00:00:00.5",
		"1600-02-29 12:00:00", "9999-12-31 23:59:59.499999")
)
