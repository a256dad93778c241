package pulsar

import (
	"regexp"
	"slices"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// delayedAtEnd matches the count of delayed messages in the statistics of a subscription without unacknowledged ones.
var delayedAtEnd = regexp.MustCompile(` delayed=[0-9]+$`)

// explain knows the one kept difference that the generator does not avoid.
func explain(d harness.Difference) string {
	onlyDelayed := func(want, got string) bool { return got == want || got == delayedAtEnd.ReplaceAllString(want, "") }
	left := slices.ContainsFunc(d.Steps, func(s harness.Step) bool { return s.Verb == "close" })
	if d.Step().Verb == "stats" && left && slices.EqualFunc(d.Want, d.Got, onlyDelayed) {
		return "delayed-count"
	}
	return ""
}
