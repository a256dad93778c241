package grpcdoor

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Responses accounts for responses of type R in Unsent. It is the delivery.Memory of the gRPC protocols.
type Responses[R proto.Message] struct{ Unsent *Unsent }

// Reserve counts a response until it is sent, which must happen next. It returns false if the response does not fit.
func (r Responses[R]) Reserve(ctx context.Context, response R) bool {
	held := r.Unsent.Take(ctx, int64(proto.Size(response)))
	if held != nil {
		r.Unsent.Send(response, held)
	}
	return held != nil
}

// Await waits until there is room for the response.
func (r Responses[R]) Await(ctx context.Context, response R) error {
	return r.Unsent.Await(ctx, int64(proto.Size(response)))
}

// Deliveries implements delivery.Limited.
func (r Responses[R]) Deliveries() *server.Deliveries { return r.Unsent.deliveries }
