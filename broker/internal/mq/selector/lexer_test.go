package selector

import (
	"regexp"
	"strings"
	"testing"
)

func TestLongTokensAreNotCut(t *testing.T) {
	for n := range 80 {
		digits := strings.Repeat("1", n)
		for _, text := range []string{digits + "e+10d+1", digits + ".5 ", "0x" + digits + "L", "a" + digits + "\U0001D400b"} {
			for _, pattern := range []*regexp.Regexp{numberPattern, wordPattern} {
				if got, want := matchPrefix(pattern, text), pattern.FindString(text); got != want {
					t.Errorf("%q begins with %q, not %q", text, want, got)
				}
			}
		}
	}
}
