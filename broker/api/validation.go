package api

import "context"

// The topic settings that hold Pub/Sub's schema_settings.
const (
	PubSubSchema        = "pubsub.schema"
	PubSubEncoding      = "pubsub.schema.encoding"
	PubSubFirstRevision = "pubsub.schema.first.revision"
	PubSubLastRevision  = "pubsub.schema.last.revision"
)

type allValidKey struct{}

// WithAllValid returns a context with which Queues.SendMessages stores no message if one fails schema validation.
func WithAllValid(ctx context.Context) context.Context {
	return context.WithValue(ctx, allValidKey{}, true)
}

// AllValid reports whether ctx comes from WithAllValid.
func AllValid(ctx context.Context) bool { return ctx.Value(allValidKey{}) != nil }
