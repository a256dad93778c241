package activemq

import (
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

var redeliveryFields = regexp.MustCompile(` (redelivered|count|p\.JMSXDeliveryCount)=\S+`)

func uncounted(line string) string { return redeliveryFields.ReplaceAllString(line, "") }

func explain(d harness.Difference) string {
	marksMore := func(real, flotilla string) bool { return real == flotilla || real == uncounted(flotilla) }
	settles := d.Step().Verb == "ack" || d.Step().Verb == "reject"
	converted := slices.ContainsFunc(d.Steps, func(s harness.Step) bool { return s.Bool("convert") })
	switch {
	case slices.EqualFunc(d.Want, d.Got, marksMore):
		return "redelivery-count"
	case settles && converted && slices.Equal(d.Want, []string{"error closed"}) && len(d.Got) == 0:
		return "foreign-acknowledgement"
	case onlyReordered(d) && slices.ContainsFunc(d.Steps, selectsFromQueue):
		return "requeue-position"
	}
	return ""
}

func onlyReordered(d harness.Difference) bool {
	return slices.Equal(slices.Sorted(slices.Values(d.Want)), slices.Sorted(slices.Values(d.Got)))
}

func selectsFromQueue(s harness.Step) bool {
	return s.Verb == "consume" && strings.HasPrefix(s.Arg(2), "queue:") && s.Option("selector") != "" && !s.Bool("browse")
}
