package grpcdoor

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Responses accounts for responses of type R in Unsent. It is the delivery.Memory of the gRPC protocols. R is a
// proto.Message or *Encoded.
type Responses[R any] struct{ Unsent *Unsent }

// Encoded is a protobuf message that its handler has encoded. It must be reserved by Responses, and sent by SendMsg.
type Encoded struct{ Bytes []byte }

func encodedSize(response any) int64 {
	if e, ok := response.(*Encoded); ok {
		return int64(len(e.Bytes))
	}
	return int64(proto.Size(response.(proto.Message)))
}

func encode(response any) ([]byte, error) {
	if e, ok := response.(*Encoded); ok {
		return e.Bytes, nil
	}
	return proto.Marshal(response.(proto.Message))
}

// Reserve counts a response until it is sent, which must happen next. It returns false if the response does not fit.
// Sending empties a proto.Message. Only its encoding is counted, and gRPC keeps both while it waits for the client.
func (r Responses[R]) Reserve(ctx context.Context, response R) bool {
	held := r.Unsent.Take(ctx, encodedSize(response))
	if held != nil {
		held.resets = true
		r.Unsent.Send(response, held)
	}
	return held != nil
}

// Await waits until there is room for the response.
func (r Responses[R]) Await(ctx context.Context, response R) error {
	return r.Unsent.Await(ctx, encodedSize(response))
}

// Deliveries implements delivery.Limited.
func (r Responses[R]) Deliveries() *server.Deliveries { return r.Unsent.deliveries }
