package pulsar

import (
	"regexp"
	"slices"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

var (
	// delayedCount matches the count of delayed messages in the statistics of a subscription.
	delayedCount = regexp.MustCompile(` delayed=[0-9]+`)
	// placeholder matches the delivery of a message that compaction has removed from its batch.
	placeholder = regexp.MustCompile(`^\w+:  (producer=\w+ ?)?batch=\S+( schema=0)?$`)
)

// explain knows the kept differences that the generator does not avoid.
func explain(d harness.Difference) string {
	onlyDelayed := func(want, got string) bool {
		return delayedCount.ReplaceAllString(want, "") == delayedCount.ReplaceAllString(got, "")
	}
	unowned := slices.ContainsFunc(d.Steps, func(s harness.Step) bool {
		return s.Verb == "close" || s.Option("ranges") != ""
	})
	if d.Step().Verb == "stats" && unowned && slices.EqualFunc(d.Want, d.Got, onlyDelayed) {
		return "delayed-count"
	}
	messages := slices.DeleteFunc(slices.Clone(d.Want), placeholder.MatchString)
	if d.Step().Bool("compacted") && slices.Equal(messages, d.Got) {
		return "compacted-placeholders"
	}
	return ""
}
