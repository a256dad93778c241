package selector

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

func TestLikeAgreesWithRegularExpressions(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	draw := func(from ...string) string {
		var b strings.Builder
		for range rng.IntN(7) {
			b.WriteString(from[rng.IntN(len(from))])
		}
		return b.String()
	}
	for range 10000 {
		pattern, text := draw("a", "é", "%", "%", "_"), draw("a", "a", "é", "è", "\n", "\xff", "\xfe")
		s, err := Parse("x LIKE '" + pattern + "'")
		if err != nil {
			t.Fatal(err)
		}
		model := regexp.MustCompile("(?s)^" + strings.NewReplacer("%", ".*", "_", ".").Replace(pattern) + "$")
		if got := s.Matches(func(string) any { return text }); got != model.MatchString(text) {
			t.Fatalf("%q LIKE %q is %v", text, pattern, got)
		}
	}
}
