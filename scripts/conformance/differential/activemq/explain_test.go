package activemq

import (
	"regexp"
	"slices"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

var redeliveryFields = regexp.MustCompile(` (redelivered|count|p\.JMSXDeliveryCount)=\S+`)

func uncounted(line string) string { return redeliveryFields.ReplaceAllString(line, "") }

// explain recognises that Flotilla marks a message as redelivered, where ActiveMQ has forgotten its delivery.
func explain(d harness.Difference) string {
	marksMore := func(real, flotilla string) bool { return real == flotilla || real == uncounted(flotilla) }
	if slices.EqualFunc(d.Want, d.Got, marksMore) {
		return "redelivery-count"
	}
	return ""
}
