package selector

import (
	"math"
	"strings"
	"testing"
)

var properties = map[string]any{"color": "blue", "weight": int32(2500), "small": uint8(3), "ratio": float32(1.1),
	"big": int64(math.MaxInt64), "least": int64(math.MinInt64), "flag": true, "count": "12", "said": "True",
	"name": "it's", "a-b": 1, "größe": "ß\n_%", "bytes": []byte("x"), "nan": math.NaN()}

func lookup(name string) any { return properties[name] }

var outcomes = map[value][]string{
	yes: {"color = 'blue' AND weight > 2000", "flag", "flag = true", "not FALSE", "name = 'it''s'", `"a-b" = 1`,
		"weight = 2500.0", "weight = 25E2", "weight = 0x9C4", "010 = 8L", ".5 = 5e-1d", "ratio = 1.1f",
		"1 + 2 * small = 7", "10 - 3 - 2 = 5", "-small = -3", "small / 2 = 1.5", "weight % 7 = 1", "- -1 = +1",
		"big > 9223372036854775806", "least = -9223372036854775808", "least % -1 = 0", "nan <> nan",
		"small BETWEEN 3 AND 4 AND flag", "small NOT BETWEEN 4 AND 5", "color IN ('red', 'blue')", "color NOT IN ('')",
		"color LIKE 'b%e'", "color NOT LIKE 'b.*'", "größe LIKE '__!_!%' ESCAPE '!'", "missing IS NULL",
		"bytes IS NOT NULL", "Color IS NULL", "missing = 1 OR flag", "TRUE OR TRUE AND FALSE", "NOT small = 4",
		"count <> 12", "color <> missing", "missing = absent", "color > count", "weight NOT LIKE '2%'", "NOT color",
		"color + '-' + small + flag + 2.0 = 'blue-3true2.0'", "color + count LIKE '%e1_'", "small > 1 = flag",
		"FALSE = NOT flag", "/* a */ flag -- b\n", "small --1 = 4", "color LIKE 'blue' ESCAPE 'l'",
		"color LIKE 'blue' ESCAPE 'e'",
		ConvertStrings + "count > 11.5 AND count + 1 = 13 AND count = 12 AND count = '12' AND said AND said = TRUE"},
	no: {"color = 'Blue'", "count = 12", "count > 1", "color < count", "color", "color = missing",
		"bytes = bytes", "ratio = 1.1",
		"missing = 1 AND FALSE", "(TRUE OR TRUE) AND FALSE", "color LIKE 'blu'", "color LIKE ''", "weight LIKE '2%'",
		"color NOT BETWEEN 1 AND 2", "1 % 0 = 0", "nan >= 0", ConvertStrings + "color > 1"},
	null: {"missing", "NOT missing", "missing <> 1", "missing + 1 > 0", "missing NOT IN ('a')", "missing = color",
		"weight NOT IN ('1')", "color + missing = 'blue'",
		"missing NOT LIKE 'a'", "missing NOT BETWEEN 1 AND 2", "missing AND flag", "missing OR FALSE", "color * 2 = 0"},
}

func TestOutcomes(t *testing.T) {
	for want, texts := range outcomes {
		for _, text := range texts {
			s, err := Parse(text)
			if err != nil {
				t.Errorf("%s: %v", text, err)
			} else if got := s.outcome(); got != want || s.Matches(lookup) != (want == yes) || s.String() != text {
				t.Errorf("%s is %+v, want %+v", text, got, want)
			}
		}
	}
	if s, err := Parse(" \n"); s != nil || err != nil || !s.Matches(lookup) {
		t.Errorf("a blank selector gives %v, %v", s, err)
	}
}

func TestErrors(t *testing.T) {
	for _, c := range [][2]string{
		{"größe =", "character 8: expected a value, found the end"},
		{"a == 1", `character 4: expected a value, found "="`},
		{"a != 1", `unexpected "!"`},
		{"a = 'b''", "not closed"},
		{"XPATH '/a'", "expected an operator"},
		{"(a", "expected )"},
		{"a + 1", "expected a condition"},
		{"a > 'b'", "expected a number"},
		{"a IN (1)", "expected a string"},
		{"a NOT NULL", "BETWEEN, IN or LIKE"},
		{"a LIKE 'b' ESCAPE ''", "one character"},
		{"a /* b", "expected a value"},
		{"1 + 'b' = a", "expected a number"},
		{"a = 9223372036854775808", "out of range"},
		{"a = '\xff'", "UTF-8"},
		{strings.Repeat("NOT (", 40), "nested more than 64"},
		{strings.Repeat("a", MaxBytes+1), "the limit is 8192"},
		{strings.Repeat("a LIKE '%a%a' OR ", 300), "1024 bytes"},
	} {
		if _, err := Parse(c[0]); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%.40s: got %v, want %q", c[0], err, c[1])
		}
	}
}

func TestExtended(t *testing.T) {
	for text, want := range map[string]bool{
		"a = 1 AND b IS NULL": false, "(a > 1) = TRUE": false, "a + b > --1": false, "NOT a = '/* */'": false,
		"a > 1 = TRUE": true, "a = b IS NULL": true, "a = NOT b": true, "a /**/": true, "a + 'b' = c": true,
		"a + b LIKE 'c'": true, "a LIKE '!' ESCAPE '!'": true,
	} {
		if s, err := Parse(text); err != nil || s.Extended() != want {
			t.Errorf("%s: got %v, %v", text, s.Extended(), err)
		}
	}
}

func TestTrimAndCombine(t *testing.T) {
	for text, want := range map[string]string{
		" \n": "z", " a OR b\n": "(a OR b) AND (z)", "a -- b \r\n ": "(a -- b\n) AND (z)",
		ConvertStrings + "a": ConvertStrings + "(a) AND (z)",
	} {
		if got := And(Trim(text), "z"); got != want {
			t.Errorf("%q gives %q, want %q", text, got, want)
		}
	}
}

func TestJoinedStringsAreLimited(t *testing.T) {
	s, err := Parse("a + a IS NULL")
	if err != nil {
		t.Fatal(err)
	}
	for length, want := range map[int]bool{MaxBytes / 2: false, MaxBytes/2 + 1: true} {
		if got := s.Matches(func(string) any { return strings.Repeat("a", length) }); got != want {
			t.Errorf("twice %d bytes: got %v", length, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, want := range []value{yes, no, null} {
		for _, text := range outcomes[want] {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, _ := Parse(text)
		if s == nil {
			return
		}
		v := s.outcome()
		if opposite, err := Parse("NOT (" + text + ")"); err == nil && opposite.outcome() != negate(v) {
			t.Errorf("%q is %+v, and its negation disagrees", text, v)
		}
	})
}

func (s *Selector) outcome() value {
	m := machine{convert: s.convert, fuel: 1 << 30}
	return m.run(s.code, lookup)
}
