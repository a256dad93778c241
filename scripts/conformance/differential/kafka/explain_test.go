package kafka

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// explanations are the kept differences that the generator cannot avoid. One applies to a step with one of its verbs,
// if Flotilla's answer is Kafka's with one text replaced by another.
var explanations = []struct{ id, verbs, kafka, flotilla string }{
	{"unknown-group", "commit txn-commit", "GROUP_ID_NOT_FOUND", "ILLEGAL_GENERATION"},
	{"unknown-group", "beat", "GROUP_ID_NOT_FOUND", "UNKNOWN_MEMBER_ID"},
}

func explain(d harness.Difference) string {
	want, got := strings.Join(d.Want, "\n"), strings.Join(d.Got, "\n")
	for _, e := range explanations {
		if slices.Contains(strings.Fields(e.verbs), d.Step().Verb) && strings.ReplaceAll(want, e.kafka, e.flotilla) == got {
			return e.id
		}
	}
	return ""
}
