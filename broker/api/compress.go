package api

import "context"

type compressKey struct{}

// WithCompressToFit returns a context with which Queues.SendMessages compresses a message that would otherwise exceed
// the topic's max.message.bytes. It applies only to calls with a single message.
func WithCompressToFit(ctx context.Context) context.Context {
	return context.WithValue(ctx, compressKey{}, true)
}

// CompressToFit reports whether ctx comes from WithCompressToFit.
func CompressToFit(ctx context.Context) bool { return ctx.Value(compressKey{}) != nil }
