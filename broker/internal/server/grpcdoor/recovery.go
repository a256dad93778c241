package grpcdoor

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

// Recovery closes the connection of a call that panics, which also frees what Unsent holds for that connection. The
// zero value recovers nothing.
type Recovery struct {
	Panics *panics.Reporter
	Task   string
	Unsent *Unsent
}

var errPanicked = status.Error(codes.Internal, "internal error: see the broker's log")

// Run calls f on behalf of the call that ctx belongs to. It returns a status error if f panics.
func (r Recovery) Run(ctx context.Context, subject string, f func()) error {
	if r.Panics.Run(r.Task, subject, f) == nil {
		return nil
	}
	r.Unsent.hangUp(remoteOf(ctx))
	return errPanicked
}

// Unary is a grpc.UnaryServerInterceptor. It must be the first of its chain.
func (r Recovery) Unary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (resp any, err error) {
	if caught := r.Run(ctx, info.FullMethod, func() { resp, err = handle(ctx, req) }); caught != nil {
		return nil, caught
	}
	return resp, err
}

// Stream is a grpc.StreamServerInterceptor. It must be the first of its chain.
func (r Recovery) Stream(
	srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler,
) (err error) {
	if caught := r.Run(stream.Context(), info.FullMethod, func() { err = handle(srv, stream) }); caught != nil {
		return caught
	}
	return err
}

// Codec makes a panic of c fail the call. gRPC encodes and decodes outside the interceptors.
func (r Recovery) Codec(c encoding.CodecV2) encoding.CodecV2 { return recoveringCodec{c, r} }

type recoveringCodec struct {
	encoding.CodecV2
	r Recovery
}

func (c recoveringCodec) Marshal(v any) (out mem.BufferSlice, err error) {
	if caught := c.r.Panics.Run(c.r.Task, "encode", func() { out, err = c.CodecV2.Marshal(v) }); caught != nil {
		return nil, caught
	}
	return out, err
}

func (c recoveringCodec) Unmarshal(data mem.BufferSlice, v any) error {
	return c.r.Panics.Call(c.r.Task, "decode", func() error { return c.CodecV2.Unmarshal(data, v) })
}
