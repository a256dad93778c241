package mqtt

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// A page of retained messages ends at RetainedPerCall messages, or with the message that reaches RetainedBytesPerCall.
const (
	RetainedPerCall      = 100
	RetainedBytesPerCall = 1 << 20
)

// RetainedRequest selects retained messages of the caller's tenant.
type RetainedRequest struct {
	// Topics must match Filter, and sort after After.
	Filter, After string
	// Permissions is set by the broker's interceptors, as in ConnectRequest.
	Permissions Permissions
}

// RetainedPage has the retained messages that the caller may receive, in the order of their topics.
type RetainedPage struct {
	Messages []*Message
	// Next is the RetainedRequest.After of the following page, or empty. It is the topic of the last message, so that it
	// reveals no topic that the caller may not read.
	Next string
}

// QuotaBytes is what the page is charged.
func (p *RetainedPage) QuotaBytes() (n int) {
	for _, m := range p.Messages {
		n += m.Size()
	}
	return n
}

// DeleteRetainedRequest names the topic of a retained message.
type DeleteRetainedRequest struct {
	Topic string
	// User and Permissions are set by the broker's interceptors, as in ConnectRequest.
	User        string
	Permissions Permissions
}

// QuotaBytes is the size of the message that the deletion publishes.
func (r *DeleteRetainedRequest) QuotaBytes() int { return len(r.Topic) }

// ListRetained returns one page of retained messages.
func ListRetained(ctx context.Context, b api.Broker, filter, after string) (RetainedPage, error) {
	return ops.Invoke(ctx, b, OpListMQTTRetained, Operations.ListMQTTRetained,
		RetainedRequest{Filter: filter, After: after})
}

// DeleteRetained deletes a retained message as an MQTT client does, by publishing an empty one, which the current
// subscribers receive. If the topic has no retained message, it publishes nothing and returns false.
func DeleteRetained(ctx context.Context, b api.Broker, topic string) (deleted bool, _ error) {
	return ops.Invoke(ctx, b, OpDeleteMQTTRetained, Operations.DeleteMQTTRetained, DeleteRetainedRequest{Topic: topic})
}
