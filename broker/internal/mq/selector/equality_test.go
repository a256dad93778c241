package selector

import (
	"math"
	"testing"
)

func TestEqualityIsRequiredByTheSelector(t *testing.T) {
	for text, want := range map[string]string{
		"a = 'x'": "a alone", "7 = a": "a alone", "(a = 1.5)": "a alone", "b > 1 AND (a = 'x' AND c = 1)": "a",
		"b BETWEEN 1 AND 2 AND a = 'x' AND c IN ('d')": "a", "a = 'x' OR b = 1": "", "NOT a = 'x'": "", "a <> 'x'": "",
		"a = b": "", "a = TRUE": "", "a + 1 = 2": "", "(a = 1) = FALSE": "", "a = NULL": "", "": "",
	} {
		s, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		e, _ := s.Equality()
		got := e.Identifier
		if e.Alone {
			got += " alone"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// A different digest must never hide a match, whatever is converted.
func TestMatchesHaveTheDigestOfTheEquality(t *testing.T) {
	values := []any{nil, "x", "", "7", "07", "7.0", "7e0", "-0", "NaN", "true", 7, uint8(7), 7.0, float32(1.1), 0,
		math.Copysign(0, -1), math.NaN(), int64(math.MaxInt64), true, false, []byte("x")}
	literals := []string{"'x'", "''", "'7'", "'7.0'", "'NaN'", "'true'", "'0'", "7", "7.0", "0", "0.0", "1.1f",
		"9223372036854775807", "9223372036854775806.0"}
	matches, ruledOut := 0, 0
	for _, prefix := range []string{"", ConvertStrings} {
		for _, literal := range literals {
			s, err := Parse(prefix + "a = " + literal)
			if err != nil {
				t.Fatal(err)
			}
			e, _ := s.Equality()
			for _, v := range values {
				lookup := func(string) any { return v }
				digest, known := DigestOf("a", lookup)
				differs := known && digest != e.Digest
				switch matched := s.Matches(lookup); {
				case matched && differs:
					t.Errorf("%s matches %#v, which has another digest", s, v)
				case matched:
					matches++
				case differs:
					ruledOut++
				}
			}
		}
	}
	if matches < 30 || ruledOut < 300 {
		t.Errorf("%d pairs match, and %d are ruled out", matches, ruledOut)
	}
}
