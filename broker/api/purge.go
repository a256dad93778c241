package api

import "context"

// MaxPurgeID is the longest ID of a purge, in bytes.
const MaxPurgeID = 128

type purgeIDKey struct{}

// WithPurgeID returns a context that makes Queues.PurgeQueue idempotent: all calls with the same ID and QueueRef purge
// each partition at most once. An empty ID is no ID. With an ID, PurgeQueue returns CodeInvalidRequest if the ID is too
// long, and CodePolicyViolation below feature.PurgeID.
func WithPurgeID(ctx context.Context, id string) context.Context {
	return context.WithValue(ctx, purgeIDKey{}, id)
}

// PurgeIDOf returns the ID that WithPurgeID has set, or "".
func PurgeIDOf(ctx context.Context) string {
	id, _ := ctx.Value(purgeIDKey{}).(string)
	return id
}
