package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// withOptions is the broker behind the interceptors of its own listeners. Broker itself must not have these methods: a
// program that embeds it and overrides SendMessages or PurgeQueue would be bypassed.
type withOptions struct{ *Broker }

var _ ops.QueuesWithOptions = withOptions{}

func (b withOptions) SendWithOptions(
	ctx context.Context, queue string, messages []api.Message, o ops.SendOptions,
) ([]api.SentMessage, error) {
	return b.queues.SendWithOptions(ctx, queue, messages, o)
}

func (b withOptions) PurgeWithID(ctx context.Context, q api.QueueRef, id string) error {
	return b.queues.PurgeWithID(ctx, q, id)
}
