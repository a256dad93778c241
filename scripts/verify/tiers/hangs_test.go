package main

import (
	"strings"
	"testing"
	"time"
)

// TestHangs plays the events of a test binary against a limit of three minutes. A duration lets that time pass.
func TestHangs(t *testing.T) {
	lines := map[string]string{"run": "=== RUN   ", "pause": "=== PAUSE ", "cont": "=== CONT  ", "end": "--- PASS: ",
		"log": "=== NAME  "}
	for _, c := range []struct{ name, events, want string }{
		{"a test", "run A, 3m", "A"},
		{"a test that logs", "run A, 2m, log A, 1m", "A"},
		{"a subtest", "run A, run A/x, 3m", "A/x"},
		{"a test after its subtest", "run A, run A/x, 2m, end A/x, 3m", "A"},
		{"a test beside others", "run A, pause A, run B, pause B, cont A, 2m, cont B, 1m", "A"},
		{"a test whose subtests wait for it", "run A, run A/x, pause A/x, 3m", "A"},
		{"before the tests", "3m", outsideTests},
		{"after the tests", "run A, end A, 3m", outsideTests},
		{"a quick test beside a long one", "run Long, pause Long, run A, pause A, cont Long, cont A, 3m", "A"},

		{"many tests", "run A, 2m, end A, run B, 2m, end B, run C, 2m", ""},
		{"many subtests", "run A, run A/x, 2m, end A/x, run A/y, 2m, end A/y, 2m", ""},
		{"a name that begins like another", "run A, pause A, run AB, 2m, end AB, cont A, 2m", ""},
		{"a test that waits for its turn", "run A, pause A, run B, 2m, end B, run C, 2m, end C, cont A, 2m", ""},
		{"a subtest that waits for its turn", "run A, pause A, run B, pause B, cont A, run A/x, pause A/x, " +
			"cont B, run B/x, 2m, end B/x, run B/y, 2m", ""},
		{"a test that waits for a turn after its subtests", "run A, pause A, run B, pause B, cont A, run A/x, " +
			"run A/x/y, pause A/x/y, cont A/x/y, end A/x/y, cont B, run B/x, 2m, end B/x, run B/y, 2m", ""},
		{"a long test", "run A, pause A, run Long, 9m", ""},
	} {
		p := newProgress(rule{long, []string{"Long"}}.isQuick)
		got := ""
		for event := range strings.SplitSeq(c.events, ", ") {
			if got != "" {
				t.Errorf("%s: %s hangs before %q", c.name, got, event)
			}
			if d, err := time.ParseDuration(event); err == nil {
				p.advance(d)
			} else {
				verb, test, _ := strings.Cut(event, " ")
				p.read("text without a newline" + marker + lines[verb] + test + " (0.00s)\n")
			}
			got = strings.Join(p.hanging(3*time.Minute), " ")
		}
		if got != c.want {
			t.Errorf("%s: %q hangs, want %q", c.name, got, c.want)
		}
	}
}
