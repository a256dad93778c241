package grpcdoor

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// waitersMax bounds the messages that wait for memory. Each has filled the window of its stream.
const waitersMax = 512

// intake reads the messages of a limited server. gRPC opens a stream's window for a whole message as soon as it has
// read the length, and has no hook in between. intake reserves memory at that point, so that a message without room
// stays with its client.
type intake struct {
	*Server
	codec encoding.CodecV2
	// streams holds a stream's message until the handler asks for the next. It is separate from the request budget,
	// for which the handler may wait meanwhile.
	streams *server.Budget
	// calls and waiters count the calls in progress, and the messages that wait for memory.
	calls, waiters *server.Budget
}

// wireStream is the part of gRPC's transport stream that intake uses. gRPC does not promise these methods. Without them
// it reads the messages itself, and TestIntakeLeavesMessagesWithClients fails.
type wireStream interface {
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
	RecvCompress() string
	WriteStatus(*status.Status) error
}

// chargedKey marks the context of a call whose request was charged when it was read.
type chargedKey struct{}

// RegisterService implements grpc.ServiceRegistrar.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, impl any) {
	if s.intake != nil {
		desc = new(*desc)
		desc.Methods, desc.Streams = slices.Clone(desc.Methods), slices.Clone(desc.Streams)
		for i, m := range desc.Methods {
			desc.Methods[i].Handler = s.intake.method(m.Handler)
		}
		for i, m := range desc.Streams {
			desc.Streams[i].Handler = s.intake.stream(m.Handler)
		}
	}
	s.Server.RegisterService(desc, impl)
}

func (in *intake) method(handle grpc.MethodHandler) grpc.MethodHandler {
	return func(srv any, ctx context.Context, decode func(any) error, chain grpc.UnaryServerInterceptor) (any, error) {
		wire, ok := grpc.ServerTransportStreamFromContext(ctx).(wireStream)
		if !ok {
			return handle(srv, ctx, decode, chain)
		}
		if server.Authenticated(connOf(ctx)) { // other clients must not use up the calls
			calls := in.calls.For(connOf(ctx))
			if err := calls.Reserve(ctx, 1, 0); err != nil {
				return nil, in.cfg.Status(err)
			}
			defer calls.Release(1)
		}
		memory := &server.Account{Budget: in.front.Memory}
		defer memory.Close()
		return handle(srv, context.WithValue(ctx, chargedKey{}, true), func(m any) error {
			if err := in.read(ctx, wire, memory, m); !errors.Is(err, io.EOF) {
				return err
			}
			return status.Error(codes.Internal, "the call has no request message")
		}, chain)
	}
}

func (in *intake) stream(handle grpc.StreamHandler) grpc.StreamHandler {
	return func(srv any, stream grpc.ServerStream) error {
		wire, ok := grpc.ServerTransportStreamFromContext(stream.Context()).(wireStream)
		if !ok || !server.Authenticated(connOf(stream.Context())) {
			return handle(srv, stream)
		}
		calls := in.calls.For(connOf(stream.Context()))
		if err := calls.Reserve(stream.Context(), 1, 0); err != nil {
			return in.cfg.Status(err)
		}
		defer calls.Release(1)
		return handle(srv, &intakeStream{ServerStream: stream, in: in, wire: wire, release: func() {}})
	}
}

type intakeStream struct {
	grpc.ServerStream
	in      *intake
	wire    wireStream
	release func() // of the last message
}

func (s *intakeStream) RecvMsg(m any) error {
	s.release()
	ctx, memory := s.Context(), &server.Account{Budget: s.in.streams}
	if err := s.in.read(ctx, s.wire, memory, m); err != nil || memory.Held() == 0 {
		memory.Close()
		if err != nil && !errors.Is(err, io.EOF) {
			_ = s.wire.WriteStatus(status.Convert(err)) // as gRPC does, whatever the handler returns
		}
		return err
	}
	keep := memory.Budget.Evict(connOf(ctx), server.StallTimeout)
	release := func() { keep(); memory.Close() }
	detach := context.AfterFunc(ctx, release)
	s.release = func() { detach(); release() }
	return nil
}

// read decodes the next message into m. It returns io.EOF after the last one, and otherwise status errors.
func (in *intake) read(ctx context.Context, wire wireStream, memory *server.Account, m any) error {
	var header [5]byte // a compression flag and the length
	if err := wire.ReadMessageHeader(header[:]); errors.Is(err, io.EOF) {
		return io.EOF
	} else if err != nil {
		return readError(err)
	}
	data, err := in.receive(ctx, wire, memory, int64(binary.BigEndian.Uint32(header[1:])))
	if err != nil {
		return err
	}
	defer data.Free()
	if header[0] != 0 {
		compressor := encoding.GetCompressor(wire.RecvCompress())
		if header[0] != 1 || compressor == nil {
			return status.Error(codes.Internal, "the message's compression flag does not match grpc-encoding")
		}
		if data, err = in.decompress(ctx, compressor, memory, data); err != nil {
			return err
		}
	}
	if err := in.codec.Unmarshal(data, m); err != nil {
		return status.Errorf(codes.Internal, "the message cannot be decoded: %v", err)
	}
	return nil
}

func readError(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Errorf(codes.Internal, "the message cannot be read: %v", err)
}

func (in *intake) receive(
	ctx context.Context, wire wireStream, memory *server.Account, size int64,
) (mem.BufferSlice, error) {
	if err := in.reserve(ctx, memory, size); err != nil {
		return nil, err
	}
	if memory.Held() > 0 {
		defer memory.Budget.Evict(connOf(ctx), server.TransferTime(size))()
	}
	data, err := wire.Read(int(size))
	return data, readError(err)
}

// reserve raises what memory holds to size.
func (in *intake) reserve(ctx context.Context, memory *server.Account, size int64) (err error) {
	if limit := in.cfg.MaxRequestBytes; size > int64(limit) {
		return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", size, limit)
	}
	if size <= smallRequest {
		return nil
	}
	if conn := connOf(ctx); !server.Authenticated(conn) { // the headers of this call may have the credentials
		method, _ := grpc.Method(ctx)
		if caught := in.Recovery.Run(ctx, method, func() { _, _, err = in.door.Admit(ctx, method) }); caught != nil {
			return caught
		}
		if err != nil {
			return err
		}
		if !server.Authenticated(conn) {
			return status.Error(codes.Unauthenticated, "a request of this size requires authentication")
		}
	}
	timeout := server.StallTimeout
	if memory.Held() > 0 {
		timeout = server.HoldMax
	}
	memory.UseShareOf(connOf(ctx))
	waiters := in.waiters.For(connOf(ctx))
	mayWait := waiters.TryAcquire(1)
	if mayWait {
		defer waiters.Release(1)
	} else {
		timeout = 0
	}
	if err := memory.Reserve(ctx, max(memory.Budget.Clamp(size)-memory.Held(), 0), timeout); err != nil {
		return in.cfg.Status(err)
	}
	return nil
}

// decompress makes two passes, because only the first tells how much memory to reserve.
func (in *intake) decompress(
	ctx context.Context, c encoding.Compressor, memory *server.Account, data mem.BufferSlice,
) (mem.BufferSlice, error) {
	pass := func(to io.Writer) (int64, error) {
		compressed := data.Reader()
		defer func() { _ = compressed.Close() }()
		plain, err := c.Decompress(compressed)
		if err != nil {
			return 0, readError(err)
		}
		if closer, ok := plain.(io.Closer); ok {
			defer func() { _ = closer.Close() }()
		}
		n, err := io.Copy(to, io.LimitReader(plain, int64(in.cfg.MaxRequestBytes)+1))
		return n, readError(err)
	}
	size, err := pass(io.Discard)
	if err == nil {
		err = in.reserve(ctx, memory, size)
	}
	var out mem.BufferSlice
	if err == nil {
		_, err = pass(mem.NewWriter(&out, mem.NopBufferPool{}))
	}
	return out, err
}
