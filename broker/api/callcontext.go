package api

import "context"

// What front ends attach to the context of a call, for the decorators behind Access and Authenticator.

type (
	revokedKey  struct{}
	listenerKey struct{}
)

// WithSession attaches the caller's session to the context of a call that may wait. Authenticator.Watch ends such a
// call only after a delay, and nothing must be delivered in between.
func WithSession(ctx context.Context, s Session) context.Context {
	if s.Revoked == nil {
		return ctx
	}
	return context.WithValue(ctx, revokedKey{}, s.Revoked)
}

// CheckSession returns CodeAuthenticationFailed if the session given to WithSession has been revoked.
func CheckSession(ctx context.Context) error {
	if revoked, ok := ctx.Value(revokedKey{}).(func() bool); ok && revoked() {
		return Errorf(CodeAuthenticationFailed, "the credentials have expired or were revoked: log in again")
	}
	return nil
}

// WithListener attaches the listener's name to the context of a login, for the audit log.
func WithListener(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, listenerKey{}, name)
}

// ListenerFrom returns the name given to WithListener, or "".
func ListenerFrom(ctx context.Context) string {
	name, _ := ctx.Value(listenerKey{}).(string)
	return name
}
