package grpcdoor

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// restTimeout counts from the end of a request's headers, so it leaves room for a long poll.
const restTimeout = 90 * time.Second

// RESTConfig describes the JSON form of a gRPC API. All fields are required.
type RESTConfig struct {
	// Interceptor sees the calls that have been admitted.
	Interceptor grpc.UnaryServerInterceptor
	// MaxBodyBytes bounds a body after decompression. Config.MaxRequestBytes applies to the decoded request.
	MaxBodyBytes int
	// NoRoute returns the error for a request that matches no method.
	NoRoute func(method, path string) error
}

type restServer struct {
	RESTConfig
	grpc   *Server
	routes routes
}

// WithREST returns a registrar whose services are served by gRPC, and also as JSON over HTTP/1.1 at the paths of their
// google.api.http options. Both forms share listeners, authentication, quotas, memory limits and metrics.
func (s *Server) WithREST(cfg RESTConfig) grpc.ServiceRegistrar {
	rest := &restServer{RESTConfig: cfg, grpc: s}
	s.front.AlsoHTTP(server.HTTP{Handler: rest, NotReady: rest.fail, WriteTimeout: restTimeout})
	return rest
}

func (s *restServer) RegisterService(desc *grpc.ServiceDesc, impl any) {
	s.grpc.RegisterService(desc, impl)
	s.routes = append(s.routes, routesOf(desc, impl)...)
}

func (s *restServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	resp, err := s.call(r)
	counted, _ := s.grpc.Unsent.counted.LoadAndDelete(resp)
	held, _ := counted.(*Holding)
	defer held.Release()
	var body []byte
	if err == nil {
		numbers := strings.HasSuffix(r.URL.Query().Get("$alt"), "enum-encoding=int")
		body, err = protojson.MarshalOptions{UseEnumNumbers: numbers}.Marshal(resp.(proto.Message))
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	held.Resize(int64(cap(body)))
	writeJSON(server.CopyingWrites(w, r), http.StatusOK, body)
}

func (s *restServer) fail(w http.ResponseWriter, _ *http.Request, err error) {
	writeStatus(w, status.Convert(s.grpc.cfg.Status(err)))
}

func writeJSON(w http.ResponseWriter, code int, body []byte) {
	w.Header().Set("Content-Type", "application/json; charset=UTF-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(code)
	_, _ = w.Write(body) // fails if the client has left
}

// call authenticates the client before it reads the body.
func (s *restServer) call(r *http.Request) (any, error) {
	if r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Origin") != "" {
		return nil, status.Error(codes.PermissionDenied,
			"Requests from browsers are refused to prevent cross-site request forgery.")
	}
	method := r.Method
	if method == http.MethodPost { // Google's Java clients cannot send PATCH
		method = cmp.Or(r.Header.Get("X-HTTP-Method-Override"), method)
	}
	route, resource := s.routes.find(method, r.URL.EscapedPath())
	if route == nil {
		return nil, s.NoRoute(method, r.URL.Path)
	}
	defer s.grpc.record(route.fullMethod, time.Now())
	ctx, err := callContext(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeoutOf(r))
	defer cancel()
	ctx, session, err := s.grpc.door.Admit(ctx, route.fullMethod)
	if err != nil {
		return nil, err
	}
	memory := &server.Account{Budget: s.grpc.front.Memory}
	defer memory.Close()
	if s.grpc.front.Limited() {
		ctx = context.WithValue(ctx, chargedKey{}, true)
	}
	return route.handler(route.service, ctx,
		func(req any) error { return s.decode(r, route, resource, req.(proto.Message), memory) },
		func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			return s.grpc.run(ctx, session, info.FullMethod, req, func(ctx context.Context, req any) (any, error) {
				return s.Interceptor(ctx, req, info, handle)
			})
		})
}

func (s *restServer) decode(
	r *http.Request, route *route, resource string, req proto.Message, memory *server.Account,
) error {
	if !s.grpc.front.Limited() {
		defer memory.Close() // run charges the decoded request
	}
	body, err := readBody(r, s.MaxBodyBytes, memory)
	if err != nil {
		return err
	}
	if err := route.bind(req, resource, r.URL.RawQuery, body); err != nil {
		return err
	}
	if limit := s.grpc.cfg.MaxRequestBytes; proto.Size(req) > limit {
		return tooLarge(limit)
	}
	return nil
}

// callContext describes the client as gRPC would.
func callContext(r *http.Request) (context.Context, error) {
	conn := server.ConnOf(r)
	_, who, err := greeter{}.ServerHandshake(conn)
	ctx := peer.NewContext(r.Context(), &peer.Peer{Addr: conn.RemoteAddr(), AuthInfo: who})
	return metadata.NewIncomingContext(ctx, metadata.MD{"authorization": r.Header.Values("Authorization")}), err
}

// timeoutOf reads the header in which Google's APIs take a deadline, in seconds.
func timeoutOf(r *http.Request) time.Duration {
	if d, err := time.ParseDuration(r.Header.Get("X-Server-Timeout") + "s"); err == nil && d > 0 {
		return min(d, restTimeout)
	}
	return restTimeout
}
