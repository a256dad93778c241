package pulsar

import (
	"regexp"
	"slices"
	"strings"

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
	if repeatsIndexes(d) {
		return "reset-index-acks"
	}
	if d.Step().Verb == "admits" && d.Step().Arg(0) == "consumer" &&
		slices.Equal(d.Want, []string{"error UnknownError"}) && slices.Equal(d.Got, []string{"error IncompatibleSchema"}) {
		return "invalid-consumer-schema"
	}
	return ""
}

// repeatsIndexes reports whether a reset differs only by acknowledged batch indexes that Flotilla delivers again.
func repeatsIndexes(d harness.Difference) bool {
	repeated := func(line string) bool {
		words := strings.Fields(line) // the consumer, the message and its attributes
		acks := func(s harness.Step) bool { return s.Verb == "ack" && slices.Contains(s.Args(), words[1]) }
		return strings.Contains(line, " batch=") && !slices.Contains(d.Want, line) && slices.ContainsFunc(d.Steps, acks)
	}
	byIndex := slices.ContainsFunc(d.Steps, func(s harness.Step) bool { return s.Bool("index-acks") })
	return byIndex && d.Step().Option("by") == "time" &&
		slices.Equal(slices.DeleteFunc(slices.Clone(d.Got), repeated), d.Want)
}
