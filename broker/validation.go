package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/validate"
	"github.com/flotilla-log/flotilla/partition"
)

// schemaCheck returns the validation of one batch for a topic, or nil.
func (b *Broker) schemaCheck(topic string) partition.Check {
	return b.validator.Batch(b.node.Latest().Topic(topic))
}

// validatePublished checks a message that an exchange has routed to the queue with this topic.
func (b *Broker) validatePublished(ctx context.Context, topic string, m *mq.Message) error {
	t := b.node.Latest().Topic(topic)
	if !validate.Enabled(t) {
		return nil
	}
	stored := api.Message{Value: m.Body, Headers: m.RecordHeaders()}
	if stored.Value == nil {
		stored.Value = []byte{} // an empty body is no tombstone
	}
	return b.validator.Messages(ctx, t, []api.Message{stored})[0]
}
