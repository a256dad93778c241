package server

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

type clientsKey struct{}

// WithClientsOf confines ListClients to the connections of one tenant, which may be the default tenant.
func WithClientsOf(ctx context.Context, key tenancy.Key) context.Context {
	return context.WithValue(ctx, clientsKey{}, key)
}

// ClientsOf returns the tenant of WithClientsOf.
func ClientsOf(ctx context.Context) (key tenancy.Key, confined bool) {
	key, confined = ctx.Value(clientsKey{}).(tenancy.Key)
	return key, confined
}
