package ops

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
)

// api.Queues is released, so its methods cannot get further arguments, and outside callers pass their options in the
// context. The broker's own callers use Send and Purge instead. This file has the translations between the two forms.

// SendOptions are the options of Send.
type SendOptions struct {
	// AllValid stores no message if one fails schema validation.
	AllValid bool
	// CompressToFit compresses a call's only message if it would otherwise exceed the topic's max.message.bytes.
	CompressToFit bool
}

// SendOptionsOf returns the options that a caller of api.Queues.SendMessages has put in its context.
func SendOptionsOf(ctx context.Context) SendOptions {
	return SendOptions{AllValid: api.AllValid(ctx), CompressToFit: api.CompressToFit(ctx)}
}

// QueuesWithOptions is a broker that takes the options of api.Queues as arguments. Any other broker, such as a
// program's own wrapper, gets them in the context.
type QueuesWithOptions interface {
	SendWithOptions(ctx context.Context, queue string, messages []api.Message, o SendOptions) ([]api.SentMessage, error)
	PurgeWithID(ctx context.Context, q api.QueueRef, id string) error
}

// Sender is the part of api.Queues that Send needs.
type Sender interface {
	SendMessages(ctx context.Context, queue string, messages []api.Message) ([]api.SentMessage, error)
}

// Send is SendMessages with options. It passes b's interceptors as that operation.
func Send(
	ctx context.Context, b Sender, queue string, messages []api.Message, o SendOptions,
) ([]api.SentMessage, error) {
	switch b := b.(type) {
	case *chained:
		send := func(next api.Broker, ctx context.Context, queue string, list []api.Message) ([]api.SentMessage, error) {
			return Send(ctx, next, queue, list, o)
		}
		return call2(ctx, b, SendMessages, send, queue, messages)
	case QueuesWithOptions:
		return b.SendWithOptions(ctx, queue, messages, o)
	}
	if o.AllValid {
		ctx = api.WithAllValid(ctx)
	}
	if o.CompressToFit {
		ctx = api.WithCompressToFit(ctx)
	}
	return b.SendMessages(ctx, queue, messages)
}

// Purge is PurgeQueue with an ID as described at api.WithPurgeID. It passes b's interceptors as that operation.
func Purge(ctx context.Context, b api.Queues, q api.QueueRef, id string) error {
	switch b := b.(type) {
	case *chained:
		purge := func(next api.Broker, ctx context.Context, q api.QueueRef) error { return Purge(ctx, next, q, id) }
		return do1(ctx, b, PurgeQueue, purge, q)
	case QueuesWithOptions:
		return b.PurgeWithID(ctx, q, id)
	}
	return b.PurgeQueue(api.WithPurgeID(ctx, id), q)
}
