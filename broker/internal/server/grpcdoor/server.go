package grpcdoor

import (
	"cmp"
	"context"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// smallRequest is the size up to which a unary call is not charged to the memory budget. Heartbeats and the calls of
// operators therefore get through when producers have used it up.
const smallRequest = server.SmallRequest

// Config describes a protocol over gRPC. Listener, Status and MaxRequestBytes are required.
type Config struct {
	// Listener, Status and Starting are those of Door.
	Listener string
	Status   func(error) error
	Starting func(ctx context.Context, method string, who api.Principal) error
	// Diverted is that of the Door. Without it, a sick broker refuses whole connections.
	Diverted func(method string) error
	// Usages has the unary methods that use more than time. Those that fetch are interrupted when the session ends.
	Usages map[string]api.Usage
	// OnThrottled is called with the time to wait when a quota refuses a call.
	OnThrottled func(context.Context, time.Duration)

	MaxRequestBytes int
	// MaxStreams bounds the calls in flight per connection. Default 1,000.
	MaxStreams uint32
	// MaxUnsentBytes and StallTimeout configure Unsent. Default 512 MiB and 30 s.
	MaxUnsentBytes int64
	StallTimeout   time.Duration
	// Codec wraps the default codec.
	Codec func(encoding.CodecV2) encoding.CodecV2
}

// Server is where a protocol registers its gRPC services.
type Server struct {
	*grpc.Server
	Unsent   *Unsent
	Recovery Recovery

	front  *server.Server
	cfg    Config
	door   Door
	intake *intake // nil unless the server is limited
}

// Handle makes front serve gRPC. Chained interceptors among opts see only the calls that have been admitted.
func Handle(front *server.Server, cfg Config, opts ...grpc.ServerOption) *Server {
	s := &Server{front: front, cfg: cfg, door: Door{
		Access: front.Access, Logins: front.Logins, Gate: front.Gate,
		Listener: cfg.Listener, Status: cfg.Status, Starting: cfg.Starting, Diverted: cfg.Diverted,
	}}
	if front.Limited() {
		cfg.MaxUnsentBytes = min(max(front.Plan.Responses, front.Plan.Deliveries), 512<<20)
		cfg.StallTimeout = server.TransferTime(front.Plan.Fetch)
		opts = append(opts, grpc.StaticStreamWindowSize(int32(front.Plan.StreamWindow)), grpc.StaticConnWindowSize(4<<20))
	}
	s.Unsent = newUnsent(front.NewPool("responses", cmp.Or(cfg.MaxUnsentBytes, 512<<20)),
		cmp.Or(cfg.StallTimeout, server.StallTimeout))
	s.Unsent.budget.UseFreeMemory()
	s.Unsent.watch(front.Conns)
	s.Unsent.deliveries = front.Deliveries
	front.Deliveries.Feed(s.Unsent.budget)
	s.Recovery = Recovery{Panics: front.Panics, Task: front.Name, Unsent: s.Unsent}
	codec := Codec(s.Unsent)
	if cfg.Codec != nil {
		codec = cfg.Codec(codec)
	}
	if front.Limited() {
		s.intake = &intake{Server: s, codec: s.Recovery.Codec(codec),
			streams: front.NewPool("stream_messages", front.Plan.StreamMessages),
			calls:   front.NewSlots("calls", int64(front.Plan.Calls)), waiters: server.NewBudget(waitersMax)}
	}
	s.Server = grpc.NewServer(append([]grpc.ServerOption{
		grpc.Creds(Credentials()),
		grpc.ForceServerCodecV2(s.Recovery.Codec(codec)),
		grpc.MaxRecvMsgSize(cfg.MaxRequestBytes),
		grpc.MaxConcurrentStreams(cmp.Or(cfg.MaxStreams, 1000)),
		grpc.MaxHeaderListSize(HeaderBytesMax),
		grpc.ChainUnaryInterceptor(s.Recovery.Unary, s.unary),
		grpc.ChainStreamInterceptor(s.Recovery.Stream, s.door.Stream),
		grpc.WaitForHandlers(true),
		grpc.ConnectionTimeout(20 * time.Second),
		// A dead peer is noticed within a minute even on an idle stream. Clients may ping every 5 s, also without calls.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 40 * time.Second, Timeout: 20 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
	}, opts...)...)
	front.Transport = server.Transport{
		ALPN: []string{"h2"}, GatesRequests: true, DivertsRequests: cfg.Diverted != nil,
		Serve: func(_ string, l net.Listener) error { return s.Serve(l) },
		Drain: s.GracefulStop, Close: s.Stop,
	}
	return s
}

// unary admits, throttles and times a call. Only registered methods reach it.
func (s *Server) unary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	method := info.FullMethod
	defer s.record(method, time.Now())
	ctx, session, err := s.door.Admit(ctx, method)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(method, HealthService) {
		return handle(ctx, req)
	}
	return s.run(ctx, session, method, req, handle)
}

func (s *Server) record(method string, began time.Time) {
	s.front.OnRequest(method[strings.LastIndexByte(method, '.')+1:], time.Since(began))
}

// run applies quotas and the memory budget to a call that has been admitted.
func (s *Server) run(
	ctx context.Context, session api.Session, method string, req any, handle grpc.UnaryHandler,
) (any, error) {
	broker, usage := BrokerOf(ctx), s.cfg.Usages[method]
	if err := server.Throttle(ctx, broker, usage); err != nil {
		if s.cfg.OnThrottled != nil {
			s.cfg.OnThrottled(ctx, broker.Throttled(usage))
		}
		return nil, s.cfg.Status(err)
	}
	message, _ := req.(proto.Message)
	if size := int64(proto.Size(message)); size > smallRequest && ctx.Value(chargedKey{}) == nil {
		memory := ShareOf(ctx, s.front.Memory)
		if err := memory.Reserve(ctx, size, server.HoldMax); err != nil {
			return nil, s.cfg.Status(err)
		}
		defer memory.Release(size)
	}
	if onlyReads(method) {
		handle = s.Unsent.counting(method, handle)
	}
	if usage == api.UsesFetch {
		return s.door.Waiting(ctx, session, req, handle)
	}
	return handle(ctx, req)
}

// ShareOf returns the share of a budget that belongs to the user of a call's connection.
func ShareOf(ctx context.Context, b *server.Budget) *server.Budget { return b.For(connOf(ctx)) }
