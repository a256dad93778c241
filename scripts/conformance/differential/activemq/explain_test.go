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
	case settles && len(d.Got) == 0 && slices.ContainsFunc(d.Steps, deliversTwoCopies):
		return "composite-copies"
	case slices.EqualFunc(d.Want, d.Got, onlyFirstOfGroup) && browses(d.Steps):
		return "browsed-group"
	case slices.EqualFunc(d.Got, d.Want, onlyFirstOfGroup) && slices.ContainsFunc(d.Steps, opensAndClosesGroup):
		return "closing-first"
	case onlyReordered(d) && slices.ContainsFunc(d.Steps, selectsFromQueue):
		return "requeue-position"
	}
	return ""
}

func onlyReordered(d harness.Difference) bool {
	return slices.Equal(slices.Sorted(slices.Values(d.Want)), slices.Sorted(slices.Values(d.Got)))
}

func selectsFromQueue(s harness.Step) bool {
	selects := s.Option("selector") != "" || s.Bool("nolocal")
	return s.Verb == "consume" && strings.HasPrefix(s.Arg(2), "queue:") && selects && !s.Bool("browse")
}

// deliversTwoCopies reports whether one consumer has received a message from two queues of a composite destination.
func deliversTwoCopies(s harness.Step) bool {
	seen := map[[2]string]bool{}
	return slices.ContainsFunc(s.Real, func(line string) bool {
		fields := strings.Fields(line)
		if !strings.Contains(line, " original=") {
			return false
		}
		delivery := [2]string(fields[:2])
		again := seen[delivery]
		seen[delivery] = true
		return again
	})
}

func onlyFirstOfGroup(with, without string) bool {
	return with == without || strings.Replace(with, " first=true", "", 1) == without
}

func opensAndClosesGroup(s harness.Step) bool {
	return slices.ContainsFunc(s.Real, func(line string) bool {
		return strings.Contains(line, " first=true") && strings.Contains(line, " seq=-1")
	})
}

// browses reports whether the last step receives from a browser that the step before it has opened.
func browses(steps []harness.Step) bool { return len(steps) > 1 && steps[len(steps)-2].Bool("browse") }
