package grpcapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
)

// brokerOf returns the broker with the permissions of whoever makes this call. Handlers have no other way to the
// broker.
func brokerOf(ctx context.Context) api.Broker { return grpcdoor.BrokerOf(ctx) }
