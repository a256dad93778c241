package sqs

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	redriveAllowPolicy = "RedriveAllowPolicy"
	allowedSourcesMax  = 10
	// allowBytesMax has room for allowedSourcesMax ARNs with the longest queue names.
	allowBytesMax = 4096
)

// The values of allowPolicy.Permission.
const (
	allowAll = "allowAll"
	denyAll  = "denyAll"
	byQueue  = "byQueue"
)

// allowPolicy says which queues may name a queue in their RedrivePolicy. The zero value allows all.
type allowPolicy struct {
	Permission string   `json:"redrivePermission"`
	Sources    []string `json:"sourceQueueArns,omitempty"`
}

func parseAllowPolicy(text string) (p allowPolicy, err error) {
	invalid := func(reason string) error { return invalidValue(clip(text), redriveAllowPolicy, reason) }
	switch {
	case text == "":
	case len(text) > allowBytesMax || json.Unmarshal([]byte(text), &p) != nil || len(p.text()) > allowBytesMax:
		err = invalid("It must be a JSON object of at most 4096 bytes.")
	case !slices.Contains([]string{allowAll, denyAll, byQueue}, p.Permission):
		err = invalidAttribute.errorf("Invalid value for the parameter %s. Reason: redrivePermission must be %s, %s or %s.",
			redriveAllowPolicy, allowAll, denyAll, byQueue)
	case (p.Permission == byQueue) != (len(p.Sources) > 0) || len(p.Sources) > allowedSourcesMax:
		err = invalid("byQueue needs 1 to 10 sourceQueueArns, and the other permissions take none.")
	case p.lists(""):
		err = invalid("Each of sourceQueueArns must be the ARN of a queue.")
	}
	return p, err
}

// text is the canonical form. It is empty for the zero value.
func (p allowPolicy) text() string {
	if p.Permission == "" {
		return ""
	}
	b, _ := json.Marshal(p) // it never fails
	return string(b)
}

func (p allowPolicy) lists(queue string) bool {
	return slices.ContainsFunc(p.Sources, func(arn string) bool { return queueOfARN(arn) == queue })
}

// checkDeadLetters validates the dead-letter queue in the new settings of source. A target that source already has
// stays valid, because programs set the same attributes at each start.
func (c *call) checkDeadLetters(ctx context.Context, source *api.QueueDescription, set map[string]string) error {
	name := set[deadLetterSetting]
	if name == "" || name == source.DeadLetter {
		return nil
	}
	target, err := c.describe(ctx, name)
	switch {
	case queueDoesNotExist.is(err):
		return invalidValue(name, redrivePolicy, "Dead letter target does not exist.")
	case err != nil:
		return err
	case target.Topic != "":
		return takesNoMessages(&target)
	case target.Order != source.Order:
		return invalidValue(name, redrivePolicy, "Dead-letter queue must be same type of queue as the source.")
	}
	p, err := parseAllowPolicy(joinNotes(&target, redriveAllowPolicy))
	if p.Permission == denyAll || p.Permission == byQueue && !p.lists(source.Name) {
		return invalidValue(name, redrivePolicy, "Its RedriveAllowPolicy does not allow the queue "+source.Name+".")
	}
	return err
}
