package tenancy

import "context"

type contextKey struct{}

// WithKey confines a request that has no name to qualify, such as an ACL filter, to a tenant.
func WithKey(ctx context.Context, k Key) context.Context {
	if k == FromContext(ctx) {
		return ctx
	}
	return context.WithValue(ctx, contextKey{}, k)
}

// FromContext returns the tenant of WithKey, or Default.
func FromContext(ctx context.Context) Key {
	k, _ := ctx.Value(contextKey{}).(Key)
	return k
}
