package sqs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Clients can send to any topic, and receive from any topic through a subscription that is a queue. A topic that is no
// queue has a URL and takes messages. For all other actions it does not exist.

// plainTopicError is the error for a topic that is no queue.
type plainTopicError struct{ topic string }

func (e *plainTopicError) Error() string {
	return fmt.Sprintf("%[1]s is a topic, to which SQS clients can only send. To receive its messages, create a queue "+
		"with 'flotilla queue subscribe %[1]s NAME --as-queue'.", e.topic)
}

func (c *call) isDataTopic(name string) bool {
	topics := c.Metadata([]string{name}).Topics
	return len(topics) == 1 && !topics[0].Internal && !topics[0].Unknown && !topics[0].Denied
}

// orPlainTopic takes the result of describe, and lets a topic that is no queue stand for a standard queue.
func orPlainTopic(q api.QueueDescription, err error) (api.QueueDescription, error) {
	if plain, ok := errors.AsType[*plainTopicError](err); ok {
		return api.QueueDescription{Name: plain.topic}, nil
	}
	return q, err
}

// destination describes the queue or topic of a URL to which messages are sent.
func (c *call) destination(ctx context.Context, url string) (api.QueueDescription, error) {
	q, err := orPlainTopic(c.queue(ctx, url))
	if err == nil && q.Topic != "" {
		return q, takesNoMessages(&q)
	}
	return q, err
}

func takesNoMessages(q *api.QueueDescription) error {
	return invalidParameter.errorf("The queue %s is a subscription, and takes no messages of its own. Send to its topic "+
		"%s, all of whose readers get them.", q.Name, q.Topic)
}

// subscriptionAttributes are those that a subscription has for itself.
var subscriptionAttributes = []string{delaySeconds, receiveWait, redrivePolicy, visibilityTimeout}

// setSubscriptionAttributes accepts the other attributes only with the values that they have.
func (c *call) setSubscriptionAttributes(ctx context.Context, q *api.QueueDescription, given attributes) error {
	if _, _, err := c.toSettings(q.Name, given, q.Order); err != nil {
		return err
	}
	has, own := c.describeAttributes(q), attributes{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if slices.Contains(subscriptionAttributes, name) {
			own[name] = given[name]
		} else if !sameAttribute(name, has[name], given[name]) {
			return invalidAttribute.errorf("Invalid value for the parameter %s. Reason: the queue is a subscription to the "+
				"topic %s, and can only change %v.", name, q.Topic, subscriptionAttributes)
		}
	}
	set, unset, err := c.toSettings(q.Name, own, q.Order)
	if err != nil || len(own) == 0 {
		return err
	}
	if set[ownDeadLetters] != "" {
		return takesNoMessages(q)
	}
	if err := c.checkDeadLetters(ctx, q, set); err != nil {
		return err
	}
	return c.AlterGroup(ctx, api.AlterGroupRequest{Group: q.Name, Set: set, Unset: unset})
}
