// Package calloption carries options from a listener to a coordinator on the same broker. They are in the context,
// because the requests of package api also travel between brokers, in formats that are released.
package calloption

import "context"

type (
	retentionKey   struct{}
	clientWaitsKey struct{}
)

// WithRetention asks CommitOffsets to keep the group's offsets for at least so many milliseconds.
func WithRetention(ctx context.Context, ms int64) context.Context {
	if ms <= Retention(ctx) {
		return ctx
	}
	return context.WithValue(ctx, retentionKey{}, ms)
}

// Retention returns the highest value of WithRetention, or 0.
func Retention(ctx context.Context) (ms int64) {
	ms, _ = ctx.Value(retentionKey{}).(int64)
	return ms
}

// WithWaitingClient tells EndTransaction that the client has not given its connection up. The connection may then be
// older than the coordinator's term.
func WithWaitingClient(ctx context.Context) context.Context {
	return context.WithValue(ctx, clientWaitsKey{}, true)
}

// ClientWaits reports whether the context is from WithWaitingClient.
func ClientWaits(ctx context.Context) bool { return ctx.Value(clientWaitsKey{}) != nil }
